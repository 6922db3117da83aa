title: Node Exporter
description: CPU, memory, disk and network metrics of a host.
tags: [node_exporter]
range: 1h
variables:
- name: job
  title: Job
  label: job
  match: node_uname_info
- name: instance
  title: Instance
  label: instance
  match: node_uname_info{job="$job"}
rows:
- panels:
  - title: CPU busy
    type: gauge
    unit: ratio
    thresholds:
    - {color: green}
    - {value: 0.8, color: orange}
    - {value: 0.95, color: red}
    queries:
    - expr: 1 - avg(rate(node_cpu_seconds_total{job="$job",instance="$instance",mode="idle"}[$__rate_interval]))
  - title: Memory used
    type: gauge
    unit: ratio
    thresholds:
    - {color: green}
    - {value: 0.85, color: orange}
    - {value: 0.95, color: red}
    queries:
    - expr: 1 - node_memory_MemAvailable_bytes{job="$job",instance="$instance"} / node_memory_MemTotal_bytes{job="$job",instance="$instance"}
  - title: Highest disk usage
    type: gauge
    unit: ratio
    thresholds:
    - {color: green}
    - {value: 0.8, color: orange}
    - {value: 0.9, color: red}
    queries:
    - expr: |-
        max(1 - node_filesystem_avail_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"}
          / node_filesystem_size_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"})
  - title: Load per core
    description: The 1-minute load average divided by the number of CPU cores.
    type: number
    unit: number
    queries:
    - expr: node_load1{job="$job",instance="$instance"} / on () count(node_cpu_seconds_total{job="$job",instance="$instance",mode="idle"})
  - title: Uptime
    type: number
    unit: seconds
    queries:
    - expr: node_time_seconds{job="$job",instance="$instance"} - node_boot_time_seconds{job="$job",instance="$instance"}
      instant: true
  - title: Kernel
    type: number
    calculation: name
    queries:
    - expr: node_uname_info{job="$job",instance="$instance"}
      legend: '{{sysname}} {{release}}'
      instant: true
- title: CPU and memory
  panels:
  - title: CPU usage by mode
    type: graph
    unit: ratio
    stack: normal
    min: 0
    max: 1
    queries:
    - expr: avg by (mode) (rate(node_cpu_seconds_total{job="$job",instance="$instance",mode!="idle"}[$__rate_interval]))
  - title: Memory usage
    type: graph
    unit: bytes
    stack: normal
    min: 0
    queries:
    - expr: |-
        node_memory_MemTotal_bytes{job="$job",instance="$instance"} - node_memory_MemFree_bytes{job="$job",instance="$instance"}
          - node_memory_Buffers_bytes{job="$job",instance="$instance"} - node_memory_Cached_bytes{job="$job",instance="$instance"}
      legend: used
    - expr: node_memory_Buffers_bytes{job="$job",instance="$instance"} + node_memory_Cached_bytes{job="$job",instance="$instance"}
      legend: cache
    - expr: node_memory_MemFree_bytes{job="$job",instance="$instance"}
      legend: free
  - title: Load average
    type: graph
    unit: number
    min: 0
    queries:
    - expr: node_load1{job="$job",instance="$instance"}
      legend: 1 min
    - expr: node_load15{job="$job",instance="$instance"}
      legend: 15 min
    - expr: count(node_cpu_seconds_total{job="$job",instance="$instance",mode="idle"})
      legend: cores
  - title: Processes
    type: graph
    unit: integer
    queries:
    - expr: node_procs_running{job="$job",instance="$instance"}
      legend: runnable
    - expr: node_procs_blocked{job="$job",instance="$instance"}
      legend: blocked on I/O
- title: Disks
  panels:
  - title: File systems
    type: table
    height: 5
    queries:
    - name: Size
      expr: max by (mountpoint, device) (node_filesystem_size_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"})
    - name: Free
      expr: max by (mountpoint, device) (node_filesystem_avail_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"})
    - name: Used
      expr: |-
        1 - max by (mountpoint, device) (node_filesystem_avail_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"})
          / max by (mountpoint, device) (node_filesystem_size_bytes{job="$job",instance="$instance",fstype!~"tmpfs|squashfs|iso9660|ramfs"})
    unit: bytes
    decimals: 2
    transformations:
    - type: organize
      order: [mountpoint, device]
      rename: {mountpoint: Mount point, device: Device}
    overrides:
    - name: Used
      unit: ratio
      thresholds:
      - {color: green}
      - {value: 0.8, color: orange}
      - {value: 0.9, color: red}
  - title: Disk throughput
    type: graph
    unit: bytes/s
    queries:
    - expr: rate(node_disk_read_bytes_total{job="$job",instance="$instance"}[$__rate_interval])
      legend: '{{device}} read'
    - expr: rate(node_disk_written_bytes_total{job="$job",instance="$instance"}[$__rate_interval])
      legend: '{{device}} written'
    overrides:
    - {regex: .* written, negate: true}
  - title: Disk I/O utilization
    description: Percentage of time that the disk was busy.
    type: graph
    unit: ratio
    queries:
    - expr: rate(node_disk_io_time_seconds_total{job="$job",instance="$instance"}[$__rate_interval])
      legend: '{{device}}'
- title: Network
  panels:
  - title: Network traffic
    type: graph
    unit: bits/s
    queries:
    - expr: 8 * rate(node_network_receive_bytes_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
      legend: '{{device}} received'
    - expr: 8 * rate(node_network_transmit_bytes_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
      legend: '{{device}} sent'
    overrides:
    - {regex: .* sent, negate: true}
  - title: Errors and drops
    type: graph
    unit: packets/s
    queries:
    - expr: |-
        rate(node_network_receive_errs_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
          + rate(node_network_receive_drop_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
      legend: '{{device}} received'
    - expr: |-
        rate(node_network_transmit_errs_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
          + rate(node_network_transmit_drop_total{job="$job",instance="$instance",device!="lo"}[$__rate_interval])
      legend: '{{device}} sent'
