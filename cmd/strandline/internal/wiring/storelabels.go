package wiring

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// A store without engine.DefaultsLabels adopts a new default if that changes none of its series. Each decision is
// recorded once, so that all nodes agree on it.
const (
	adoptedPrefix     = engine.CreationPrefix + "adopted/"
	adoptedOTLPKey    = adoptedPrefix + "otlp-identity"
	adoptedReplicaKey = adoptedPrefix + "operator-replica"
)

// recordsWait is how long a write waits for the records of a node that is starting.
const recordsWait = 10 * time.Second

var adoptedTable = recordtable.JSON[bool](adoptedPrefix)

// LabelDefaults are the recorded facts on which the labels of written series depend.
type LabelDefaults struct {
	CreationLevel int
	// IdentifiesResources means that OTLP resources are identified by default, even with an otlp section.
	IdentifiesResources bool

	isNew          bool // the store has engine.DefaultsLabels
	replicaDecided bool
	renamesReplica bool
}

func readLabelDefaults(store model.RecordStore) *LabelDefaults {
	isNew := engine.CreationDefaults(store) >= engine.DefaultsLabels
	replica := adoptedTable.Get(store, adoptedReplicaKey)
	return &LabelDefaults{
		CreationLevel:       engine.CreationLevel(store),
		IdentifiesResources: isNew || adoptedTable.Get(store, adoptedOTLPKey).Value,
		isNew:               isNew,
		replicaDecided:      isNew || replica.Rev != 0,
		renamesReplica:      isNew || replica.Value,
	}
}

// StoreLabels combines the settings with the LabelDefaults of the store. It implements ingest.Naming, and is safe for
// concurrent use.
type StoreLabels struct {
	o  *Options
	db *engine.Starting

	opened   chan struct{} // closed once records and stored are set
	records  model.RecordStore
	stored   model.Reader
	deciding *semaphore.Weighted // only one write searches the stored series

	mu struct {
		sync.Mutex
		// The other fields are nil until the records are valid.
		store    model.RecordStore
		defaults *LabelDefaults
		changed  <-chan struct{} // a new standby receives the records of its primary
		unwatch  func()
	}
}

func newStoreLabels(o *Options, db *engine.Starting) *StoreLabels {
	return &StoreLabels{o: o, db: db, opened: make(chan struct{}), deciding: semaphore.NewWeighted(1)}
}

// open allows decisions that need the open storage. stored reads all shards.
func (s *StoreLabels) open(records model.RecordStore, stored model.Reader) {
	s.records = records
	s.stored = stored
	close(s.opened)
}

func (s *StoreLabels) close() {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.mu.unwatch != nil {
		s.mu.unwatch()
	}
}

// Defaults waits until the defaults of the store are known. A guess would store samples under the wrong labels.
func (s *StoreLabels) Defaults(ctx context.Context) (*LabelDefaults, error) {
	if defaults := s.current(); defaults != nil {
		return defaults, nil
	}

	ctx, cancel := context.WithTimeout(ctx, recordsWait)
	defer cancel()
	store, err := s.db.Records(ctx)
	if err == nil && s.o.AwaitCreation != nil {
		err = s.o.AwaitCreation(ctx, store)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the node is starting, and has not loaded the default labels of its data yet", model.ErrOverloaded)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.store == nil {
		s.mu.store = store
		s.mu.changed, s.mu.unwatch = store.WatchRecords(engine.CreationPrefix)
		s.mu.defaults = readLabelDefaults(store)
	}
	return s.mu.defaults, nil
}

// current returns nil if the defaults are not known yet.
func (s *StoreLabels) current() *LabelDefaults {
	s.mu.Lock()
	defer s.mu.Unlock()

	select {
	case <-s.mu.changed:
		s.mu.defaults = readLabelDefaults(s.mu.store)
	default:
	}
	return s.mu.defaults
}

// AdoptResourceIdentity records LabelDefaults.IdentifiesResources. It requires Core.StartQueries.
func (s *StoreLabels) AdoptResourceIdentity(ctx context.Context) error {
	_, err := s.adopt(ctx, adoptedOTLPKey, true)
	return err
}

// adopt records a decision unless another node has done so, and returns the recorded one.
func (s *StoreLabels) adopt(ctx context.Context, key string, adopted bool) (bool, error) {
	return adoptedTable.Update(ctx, s.records, key, func(row *recordtable.Row[bool]) (bool, error) {
		if row.Rev != 0 {
			return false, nil
		}
		row.Value = adopted
		return true, nil
	})
}

// Influx implements ingest.Naming.
func (s *StoreLabels) Influx(ctx context.Context) (ingest.InfluxNaming, error) {
	defaults, err := s.Defaults(ctx)
	if err != nil {
		return ingest.InfluxNaming{}, err
	}

	naming := ingest.InfluxNaming{BucketLabel: defaults.isNew, ValueSuffix: s.o.InfluxValueSuffix}
	if s.o.InfluxBucketLabel != nil {
		naming.BucketLabel = *s.o.InfluxBucketLabel
		naming.MergesBuckets = !naming.BucketLabel
	}
	// An older store can have influx-bucket-label, and series from retention policies without the label rp.
	naming.PolicyLabel = naming.BucketLabel && defaults.isNew
	return naming, nil
}

// canRenameReplica reports whether the settings have another replica label than that of the Operator.
func (s *StoreLabels) canRenameReplica() bool {
	return s.o.ReplicaLabel != "" && s.o.ReplicaLabel != model.OperatorReplicaLabel
}

func (s *StoreLabels) replicaLabelIf(renamed bool) string {
	if !renamed || !s.canRenameReplica() {
		return ""
	}
	return s.o.ReplicaLabel
}

// ReplicaLabel implements ingest.Naming.
func (s *StoreLabels) ReplicaLabel() string {
	defaults := s.current()
	return s.replicaLabelIf(defaults != nil && defaults.renamesReplica)
}

// readReplicaLabel is ReplicaLabel for a read, which can be the first request that needs the defaults.
func (s *StoreLabels) readReplicaLabel(ctx context.Context) (string, error) {
	defaults, err := s.Defaults(ctx)
	if err != nil {
		return "", err
	}
	return s.replicaLabelIf(defaults.renamesReplica), nil
}

// DecideReplicaLabel implements ingest.Naming. An older store renames the label unless it has series with it.
// The decision waits for the first such write, because a standby may not have all series before it accepts writes.
func (s *StoreLabels) DecideReplicaLabel(ctx context.Context) (string, error) {
	if !s.canRenameReplica() {
		return "", nil
	}
	defaults, err := s.Defaults(ctx)
	if err != nil {
		return "", err
	}
	if defaults.replicaDecided {
		return s.replicaLabelIf(defaults.renamesReplica), nil
	}

	renames, err := s.decideRenaming(ctx)
	if err != nil {
		return "", fmt.Errorf("%w: cannot check yet whether stored series have the label %s; retry later: %w",
			model.ErrOverloaded, model.OperatorReplicaLabel, err)
	}
	return s.replicaLabelIf(renames), nil
}

func (s *StoreLabels) decideRenaming(ctx context.Context) (bool, error) {
	select {
	case <-s.opened:
	case <-ctx.Done():
		return false, ctx.Err()
	}

	if err := s.deciding.Acquire(ctx, 1); err != nil {
		return false, err
	}
	defer s.deciding.Release(1)
	if defaults := s.current(); defaults.replicaDecided {
		return defaults.renamesReplica, nil
	}

	// A store that uses the label usually has recent samples with it, which saves the search of its history.
	for _, from := range []int64{s.o.Node.Now().Add(-time.Hour).UnixMilli(), math.MinInt64} {
		values, err := s.stored.LabelValues(ctx, model.OperatorReplicaLabel, &model.SelectRequest{MinT: from, MaxT: math.MaxInt64, LabelLimit: 1})
		if err != nil {
			return false, err
		}
		if len(values) > 0 {
			return s.adopt(ctx, adoptedReplicaKey, false)
		}
	}
	return s.adopt(ctx, adoptedReplicaKey, true)
}
