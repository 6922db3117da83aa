package topology

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// UnknownAge is the age of data whose age cannot be bounded. All known ages are at least 0.
const UnknownAge time.Duration = -1

// Level is the consistency level of a read.
type Level int

// The consistency levels. Nodes exchange their numbers.
const (
	// Stale reads the local replicas while they are current, and otherwise the freshest reachable ones.
	Stale Level = iota
	// Leader sees all writes that the leaders have committed, without confirming that they still lead.
	Leader
	// Linearizable sees every write that was acknowledged before the read began.
	Linearizable
)

// ParseLevel returns the level with a name.
func ParseLevel(name string) (Level, error) {
	switch name {
	case "stale":
		return Stale, nil
	case "leader":
		return Leader, nil
	case "linearizable":
		return Linearizable, nil
	}
	return 0, fmt.Errorf("%q is not stale, leader or linearizable", name)
}

// Freshness specifies the consistency and completeness that a read requires.
type Freshness struct {
	Level Level
	// MaxStaleness limits the age of the data in a Stale read. An older replica must first catch up with its leader. 0
	// means no limit, but a read of outdated data then has a warning.
	MaxStaleness time.Duration
	// Applied lists log entries that the read must see.
	Applied model.Applied
	// Partial lets a read omit the shards that have no reachable replica; see Node.Warnings. The read still fails if a node
	// fails after series were selected on it.
	Partial bool
	// NoWarnings specifies that the caller cannot report warnings. A Partial read then fails instead of omitting a
	// shard or returning data that is older than requested. A Stale read without MaxStaleness requires current replicas.
	NoWarnings bool
	// Held is for subscribers of feeds. It applies the requirements to all local replicas that serve feeds, even if
	// another node could meet them sooner. Without Partial, the feeds must also include Applied, whatever their
	// source.
	Held bool
	// Metadata applies the requirements only to the metadata, which every node stores. No shard is read.
	Metadata bool
}

// AcceptsAnyAge reports whether the read sets no limit on staleness.
func (f *Freshness) AcceptsAnyAge() bool { return f.Level == Stale && f.MaxStaleness == 0 }
