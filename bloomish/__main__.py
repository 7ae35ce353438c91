"""`python -m bloomish` is the `bloomish` command."""

from bloomish.cli.main import main

if __name__ == "__main__":
    main()
