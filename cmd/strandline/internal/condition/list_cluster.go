package condition

import "time"

// Conditions of the nodes and replicas of a cluster.
var (
	NodeDown = Declare(Spec{
		Name:     "StrandlineNodeDown",
		Severity: Critical,
		Group:    NodesGroup,
		Expr:     `up{job="strandline"} == 0`,
		StandbyExpr: `max by (job, node) (label_replace(strandline_cluster_node_unhealthy{cause="down"} == 1
			unless on (instance, node) max by (instance, node) (strandline_cluster_peer_connected) == 0, "node", "$1", "member", "(.+)"))`,
		Wait:    time.Minute,
		Summary: "Node {{ or $labels.node $labels.instance }} is down.",
		Remedy:  "Check the end of its server log and restart it. The cluster loses no data and accepts writes as long as a quorum of nodes is up.",
	})

	// A partitioned node cannot know that the others have a quorum. Its node label lets StrandlineNodeDown inhibit this alert.
	NoLeader = Declare(Spec{
		Name:     "StrandlineNoLeader",
		Severity: Critical,
		Expr:     `strandline_cluster_groups_without_leader > 0`,
		Wait:     time.Minute,
		Summary:  "{{ or $labels.node $labels.instance }} sees {{ $value }} shards without a leader. These shards cannot accept writes.",
		Remedy:   "A quorum of nodes must be running and able to reach each other. Run `strandline cluster status` to find unreachable nodes.",
	})

	// The omitted causes have their own alerts. A node that reaches no peer cannot judge the others.
	NodeUnhealthy = Declare(Spec{
		Name:     "StrandlineNodeUnhealthy",
		Severity: Warning,
		Expr: `max by (member, cause) (strandline_cluster_node_unhealthy{cause!~"down|disk|link|isolated|discovery"} == 1
			unless on (instance, node) max by (instance, node) (strandline_cluster_peer_connected) == 0)`,
		Wait:    40 * time.Second,
		Summary: "Node {{ $labels.member }} is unhealthy (cause: {{ $labels.cause }}).",
		Remedy:  "Other nodes take over its work if they can. Run `strandline cluster status` for details, and see `strandline manual cluster` for the causes.",
	})

	PeerUnreachable = Declare(Spec{
		Name:     "StrandlinePeerUnreachable",
		Severity: Warning,
		Expr: `strandline_cluster_peer_connected == 0
			and on (instance, node, peer) label_replace(strandline_cluster_node_unhealthy{cause="link"}, "peer", "$1", "member", "(.+)")`,
		Wait:    40 * time.Second,
		Summary: "{{ or $labels.node $labels.instance }} cannot connect to node {{ $labels.peer }}, although other nodes can.",
		Remedy:  "Check the network and firewalls between the two nodes, and their certificates (cluster-tls-cert). Until then, requests are relayed through a third node.",
	})

	ReplicaBehind = Declare(Spec{
		Name:     "StrandlineReplicaBehind",
		Severity: Warning,
		Expr: `strandline_cluster_staleness_seconds > 60
			unless on (instance, node) (strandline_read_only == 1 or min_over_time(strandline_cluster_groups_without_leader[1m]) > 0
			or strandline_cluster_node_unhealthy{cause=~"link|inbound|outbound"})`,
		Wait:    5 * time.Minute,
		Summary: "Replication on {{ or $labels.node $labels.instance }} is lagging by {{ $value | humanizeDuration }}.",
		Remedy:  "Its disk or network may be too slow, or it may be catching up after a restart. Do not stop another node until it has caught up.",
	})

	// StrandlineUnderReplicated reports the replicas that are missing although all nodes are up.
	ReplicaIncomplete = Declare(Spec{
		Name:     "StrandlineReplicaIncomplete",
		Severity: Warning,
		Expr: `strandline_cluster_replicas_incomplete > 0
			unless (strandline_cluster_shards_under_replicated > 0 and min without (peer) (strandline_cluster_peer_connected) == 1)`,
		Wait:    time.Hour,
		Summary: "{{ $value }} replicas on {{ or $labels.node $labels.instance }} have been incomplete for more than an hour.",
		Remedy:  "The server log of that node shows what they are waiting for. The cluster-fetch-rate setting may be too low for their size.",
	})

	// Without a spare node, this would only repeat StrandlineNodeDown.
	UnderReplicated = Declare(Spec{
		Name:     "StrandlineUnderReplicated",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `min by (job) (strandline_cluster_shards_under_replicated) > 0
			unless on (job) (min without (peer) (strandline_cluster_peer_connected) == 0 and count without (peer) (strandline_cluster_peer_connected) < 3)`,
		Wait:    time.Hour,
		Summary: "{{ $value }} shards have had fewer than three available replicas for more than an hour.",
		Remedy:  "Another failure can make them unavailable. Run `strandline cluster status` to see why they are not being rebuilt. After a node was removed by force, run `strandline cluster rebalance`.",
	})

	// This does not yield to StrandlineNodeDown, because healing moves replicas only while a node is down.
	// A node of a standby cannot see whether the other nodes are fetching data, so it judges only some moves.
	MoveFailing = Declare(Spec{
		Name:     "StrandlineMoveFailing",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `max(strandline_cluster_moves{state="failing"}) > 0
			unless sum(rate(strandline_cluster_fetched_bytes_total[5m])) > 0`,
		StandbyExpr: `max(strandline_cluster_local_moves_failing > 0
			unless rate(strandline_cluster_fetched_bytes_total[5m]) > 0
			unless on (instance, node) strandline_cluster_node_unhealthy{cause=~"isolated|link"})`,
		Wait:    10 * time.Minute,
		Summary: "{{ $value }} shard moves are not making progress.",
		Remedy:  "Run `strandline cluster status` to see the moves and their errors.",
	})

	SettingsDiffer = Declare(Spec{
		Name:     "StrandlineSettingsDiffer",
		Severity: Warning,
		Group:    StoredGroup,
		Expr: `max without (instance, node) (strandline_cluster_setting_differs) == 1
			unless on (job) strandline_config_last_reload_successful == 0`,
		Wait:    time.Hour,
		Summary: "The setting {{ $labels.setting }} on node {{ $labels.member }} has differed from other nodes for more than an hour.",
		Remedy:  "Run `strandline cluster status` to see the values. Give all nodes the same value, then reload or restart them.",
	})
)
