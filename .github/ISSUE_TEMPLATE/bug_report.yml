name: Bug report
description: A wrong result, a crash, or a message that misleads. Report a vulnerability as SECURITY.md says.
labels: [bug]
body:
  - type: textarea
    id: program
    attributes:
      label: Program
      description: The smallest program that shows the fault. Leave out secrets and the rows of real users.
      render: python
    validations:
      required: true
  - type: textarea
    id: command
    attributes:
      label: Command and output
      description: What you ran, and all that it printed. For a simulation, include the seed. For a cluster, add `bloomish status`.
      render: console
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What you expected
      description: If the manual promises it, name the page.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `bloomish --version`, your version of Python, and your operating system.
    validations:
      required: true
