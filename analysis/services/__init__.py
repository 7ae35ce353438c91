"""Services: the class of each operation, the reasons for it, and the compiler to a Program."""
