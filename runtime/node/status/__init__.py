"""What a node says about itself, and what that means for the health of its cluster."""
