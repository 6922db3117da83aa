name: Bug report
description: Report a crash, lost data, a wrong result or other unexpected behavior.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        This report is public, so remove tokens, passwords and private URLs. For a vulnerability, follow the policy on the **Security** tab instead.
        If data is missing or corrupt, keep a copy of the data directory before you repair it.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: For a wrong result, include the query, its time range and its step.
    validations:
      required: true
  - type: textarea
    id: version
    attributes:
      label: Version
      description: The output of `strandline version`. After an upgrade, also name the previous version.
      render: text
    validations:
      required: true
  - type: textarea
    id: deployment
    attributes:
      label: Deployment
      description: The installation method, flags, configuration file and memory limit. For a cluster, add the output of `strandline cluster status`.
      render: text
  - type: textarea
    id: log
    attributes:
      label: Server log
      description: The lines from around the time of the problem.
      render: text
