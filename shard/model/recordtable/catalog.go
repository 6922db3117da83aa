package recordtable

import "slices"

// catalog must not be modified. Where prefixes overlap, the longest applies.
//
// Earlier releases make and restore backups of the same records, and know only the namespaces. A table must therefore have the
// backup and restore policy of its namespace.
var catalog = slices.Concat(tables, namespaces)

// tables are the tables of this version.
var tables = []declaration{
	// The engine.
	{"creation/level", backedUp, restored, mirroredAsState},
	{"creation/defaults", backedUp, restored, mirroredAsState},
	{"retention-policy/", backedUp, restored, notMirrored},
	{"retention-cutoffs", backedUp, restored, notMirrored},
	{"retention-former-rules", backedUp, restored, notMirrored},
	{"retention/downsampled", backedUp, notRestored, notMirrored}, // The nodes that have such data write it again.
	{"retention/size-cutoff", backedUp, notRestored, notMirrored},
	{"retention/size-limit-suspended", backedUp, notRestored, notMirrored}, // A restore writes a new one.
	{"objects/restored", notBackedUp, notRestored, notMirrored},            // Likewise.
	{"retention/restored", backedUp, notRestored, notMirrored},             // Likewise.
	{"retention/confirmed", backedUp, notRestored, notMirrored},            // The restore may be meant to undo the reduction.
	{"retention/unconfirmed-share", backedUp, notRestored, notMirrored},

	// The object store. A restored store must not claim the objects of the original.
	{"objects/state", notBackedUp, notRestored, notMirrored},
	{"objects/auditor", notBackedUp, notRestored, notMirrored},
	{"objects/audit/", notBackedUp, notRestored, notMirrored},
	{"objects/gc", notBackedUp, notRestored, notMirrored},
	{"objects/garbage", notBackedUp, notRestored, notMirrored},
	{"objects/release", notBackedUp, notRestored, notMirrored},

	// The cluster. A standalone store has no map, but an embedder may use its prefix, so a restore keeps such records.
	{"cluster/", notBackedUp, restored, notMirrored},
	{"cluster/split", notBackedUp, notRestored, notMirrored},

	// Kafka. A restored store must not take partitions from the original.
	{"objects/kafka-group", notBackedUp, notRestored, notMirrored},
	{"cluster/kafka-installation", notBackedUp, restored, notMirrored},

	// Forwarding and the standby pair. A restored store has other log indexes, no role and no peer.
	{"objects/tails/id", notBackedUp, notRestored, notMirrored},
	{"objects/tails/imported", notBackedUp, notRestored, notMirrored},
	{"objects/tails/lost/", notBackedUp, notRestored, notMirrored},
	{"objects/tails/recovered/", notBackedUp, notRestored, notMirrored},
	{"objects/tails/to/", notBackedUp, notRestored, notMirrored},
	{"objects/tails/standby/", notBackedUp, notRestored, notMirrored},
	{"objects/tails/standby-base/", notBackedUp, notRestored, notMirrored},
	{"remote-write-backlog/", backedUp, restored, notMirrored},

	// Sessions. Each side of a standby pair has its own.
	{"auth/session/key", backedUp, restored, notMirrored},
	{"auth/session/ended/", backedUp, restored, notMirrored},
	{"auth/session/credentials/", backedUp, restored, notMirrored},

	// Dashboards.
	{"dashboards/", backedUp, restored, mirroredAsDocument},
	{"dashboard-versions/", backedUp, restored, mirroredAsDocument},
	{"dashboard-shares/", backedUp, restored, mirroredAsDocument},
	{"team-dashboards/", backedUp, restored, mirroredAsDocument},
	{"team-dashboard-versions/", backedUp, restored, mirroredAsDocument},

	// Rules, alerts and webhooks.
	{"stored/", backedUp, restored, mirroredAsDocument},
	{"stored-versions/", backedUp, restored, mirroredAsDocument},
	{"rules/told/", backedUp, restored, mirroredAsState},
	{"rules/repair/1/", backedUp, restored, mirroredAsState},
	{"backfill/1/", backedUp, restored, notMirrored}, // A backfill runs on one side.
	{"backfill-deletions/1", backedUp, restored, mirroredAsState},
	{"alerts/sub/", backedUp, restored, mirroredAsDocument},
	{"alerts/sub-owned/", backedUp, restored, mirroredAsDocument},
	{"alerts/state/", backedUp, restored, mirroredAsState},
	{"webhook/out/", backedUp, restored, mirroredAsState},
	{"webhook/builtin/", backedUp, restored, mirroredAsState},

	// The server's own series. The history that they describe is in backups and on the standby too.
	{"rules/own-series", backedUp, restored, mirroredAsState},

	// The default labels that a store of an older version has adopted.
	{"creation/adopted/", backedUp, restored, mirroredAsState},

	// The tenant whose series a server without a tenant label has.
	{"rules/first-tenant/", backedUp, restored, mirroredAsState},

	// The groups of Pushgateway clients. Each side of a standby pair has its own progress in repeating them.
	{"rules/push-groups/", backedUp, restored, mirroredAsState},
	{"objects/push-repeats", notBackedUp, notRestored, notMirrored},

	// The senders whose silence is reported.
	{"rules/senders/", backedUp, restored, mirroredAsState},

	// The rules, SLOs and dashboards of the program that has embedded the store.
	{"rules/embedded-files/", backedUp, restored, mirroredAsState},

	// Drops of metrics and labels.
	{"drops/", backedUp, restored, mirroredAsDocument},
	{"drop-changes/", backedUp, restored, mirroredAsState},
}

// namespaces are the policies of the records that belong to no table of this version. Newer versions rely on them, so they must
// not change.
var namespaces = []declaration{
	{"", backedUp, restored, notMirrored},
	{"objects/", notBackedUp, notRestored, notMirrored},
	{"retention/", backedUp, notRestored, notMirrored},
	{"creation/", backedUp, restored, mirroredAsState},
	{"rules/", backedUp, restored, mirroredAsState},
	{"backfill-deletions/", backedUp, restored, mirroredAsState},
	{"alerts/", backedUp, restored, mirroredAsState},
	{"alerts/sub", backedUp, restored, mirroredAsDocument},
	{"webhook/", backedUp, restored, mirroredAsState},
}
