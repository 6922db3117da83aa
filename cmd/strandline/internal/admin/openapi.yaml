# The parts of the OpenAPI document that only the routes of this package use.
parameters:
  block: {type: string, description: "Corrupt block, such as 3/0000000000000007.blk; if omitted, all corrupt blocks are listed"}
  bytes: {type: string, description: "Value of retention-bytes, such as 500GiB, or 0 for no limit; if omitted, the configured value"}
  confirm: {type: boolean, description: Permanently discard the unreadable samples of the block}
  drained: {type: boolean, description: Plan to drain the node instead of adding it}
  force: {type: boolean, description: Remove a permanently lost node and discard its replicas}
  from: {type: string, description: Node that has the replica}
  id: {type: string, description: "ID of the reduction to apply, from a request without this parameter; if omitted, nothing changes"}
  level: {type: integer, description: "Feature level; if omitted, the maximum that the server supports"}
  name: {type: string, description: Name of the backup}
  node: {type: string, description: Node name}
  plan: {type: string, description: Plan ID from /api/v1/admin/cluster/plan}
  retention: {type: string, description: "Retention of the series that match no rule, such as 90d, or 0 for no limit; if omitted, the configured value"}
  rules: {type: string, description: "Retention rules as a YAML list, or [] for none; if omitted, the configured rules"}
  config: {type: string, description: "YAML with only the keys retention, retention-rules and retention-bytes, evaluated as a replacement of the server's configuration file"}
  shard: {type: integer, description: Shard number}
  target: {type: integer, description: "Number of shards after the split; at most 32, or status.doubled of the split plan if that is higher"}
  to: {type: string, description: "Node that receives the replica, or that replaces the node"}
