package pushgroups

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Appender stores batches. It is called concurrently, and must not keep them.
type Appender interface {
	Append(context.Context, *model.Batch) (model.AppendResult, error)
}

// RecordStore has the records of the groups. It is called concurrently.
type RecordStore interface {
	model.WatchableRecordStore
	// AllRecords iterates over all records without copying them. Their values never change. The loop must not call the store.
	AllRecords() iter.Seq[model.Record]
}

// Relabeler determines the series in which a pushed one is stored.
type Relabeler interface {
	// StoredKeys returns a function that maps a key from a sender with a scope to the stored key, or to nil if the series is
	// dropped or rejected. The function is not called concurrently, and its results must stay valid.
	StoredKeys(*scope.Scope) func(key []byte) []byte
}

// Options are the dependencies of a Service. All but IsTeamRemoved are required.
type Options struct {
	Records   RecordStore
	Appender  Appender
	Relabeler Relabeler
	Node      topology.Node
	Lookback  time.Duration // of queries
	Clock     clock.Clock   // must agree with Node.Now
	Logger    *slog.Logger

	// IsTeamRemoved reports whether a team no longer exists. Its groups are then not repeated.
	IsTeamRemoved func(id string) bool
}

// Service keeps the groups of a server.
type Service struct {
	o      Options       // set before opened is closed
	opened chan struct{} // see Open

	// applying serializes the pushes to a group on this node, which would otherwise retry each other's conflicts.
	applying [256]sync.Mutex

	usage usageIndex
}

// New returns a Service whose Apply waits for Open.
func New() *Service { return &Service{opened: make(chan struct{})} }

// Open supplies the storage. It must be called once, before any method other than Apply and Routes.
func (s *Service) Open(o Options) {
	if o.IsTeamRemoved == nil {
		o.IsTeamRemoved = func(string) bool { return false }
	}

	s.o = o
	close(s.opened)
}

func (s *Service) awaitOpen(ctx context.Context) error {
	select {
	case <-s.opened:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the storage is still opening; retry later", model.ErrOverloaded)
	}
}

// now returns the current time in Unix milliseconds.
func (s *Service) now() int64 { return s.o.Clock.Now().UnixMilli() }

// keyMapper finds the stored keys of groups, and prepares each scope once. It is not safe for concurrent use.
type keyMapper struct {
	relabeler Relabeler
	byScope   map[string]func([]byte) []byte
}

func (s *Service) newKeyMapper() keyMapper {
	return keyMapper{relabeler: s.o.Relabeler, byScope: map[string]func([]byte) []byte{}}
}

// storedKey returns the key under which a series of a group is stored now, or nil if it is not stored.
func (m keyMapper) storedKey(g *group, x *series) []byte {
	mapKey, known := m.byScope[g.Scope]
	if !known {
		// Without its scope, a group could write the series of another team.
		if within, err := scope.FromString(g.Scope); err == nil {
			mapKey = m.relabeler.StoredKeys(within)
		}
		m.byScope[g.Scope] = mapKey
	}

	if mapKey == nil {
		return nil
	}
	return mapKey(x.key)
}

// isWithin reports whether a scope has all series of a group. A series that is not stored counts with its pushed labels.
func (m keyMapper) isWithin(g *group, within *scope.Scope) bool {
	if within == nil {
		return true
	}

	for i := range g.series {
		key := m.storedKey(g, &g.series[i])
		if key == nil {
			key = g.series[i].key
		}
		if !within.Matches(model.KeyLabels(key)) {
			return false
		}
	}
	return true
}
