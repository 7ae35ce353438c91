"""What the site calls the systems of the book."""

from bloomish.cli.book.system_discovery import BookSystem

ABBREVIATIONS = {"calm", "cap", "fifo", "flp", "lww", "or", "pn", "zab"}


def title(system: BookSystem) -> str:
    """Return the name of a system as people write it."""
    words = [word.upper() if word in ABBREVIATIONS else word for word in system.name.split("_")]
    text = " ".join(words).replace("exercise ", "exercise: ").replace(" phase", "-phase")
    return text[0].upper() + text[1:]
