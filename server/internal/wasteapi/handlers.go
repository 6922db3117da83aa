package wasteapi

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// Source provides the cost and the use of metrics in the whole cluster, and stores drops. It must be safe for
// concurrent use.
type Source interface {
	// Usage returns the reads that each node has recorded, and the error of each node that is missing.
	Usage(ctx context.Context) (nodes []query.UsageSnapshot, missing map[string]error)
	// Costs returns the cost of each metric, with warnings if it is incomplete.
	Costs(ctx context.Context) (costs map[string]Cost, warnings []string)
	// References returns the dashboards and rules, with warnings if some are missing. The caller must not change them.
	References(ctx context.Context) (list []Reference, warnings []string)
	// Drops returns the stored drops. The caller must not change them.
	Drops() []Drop
	// CheckDrop returns an error if the configuration does not permit a drop.
	CheckDrop(d Drop) error
	// AddDrop stores a drop, unless it exists, and RemoveDrop removes it.
	AddDrop(ctx context.Context, d Drop) error
	RemoveDrop(ctx context.Context, d Drop) error
}

// Options are the dependencies of Handlers. All are required unless stated otherwise.
type Options struct {
	Source Source // nil disables costs and drops, and limits the usage to that of Query
	// Relabeling returns the write relabeling rules in effect. It is optional.
	Relabeling func() []*relabel.Config

	Reader model.Reader // must enforce the scope of a request
	Query  *query.Engine
	Node   string // empty in standalone mode
	Clock  clock.Clock
	// Warnings returns the warnings about data that the reads of a request have omitted.
	Warnings func(context.Context) []string
	// EachSeries calls fn for each series that the requests select, without holding all of them in memory.
	EachSeries func(ctx context.Context, reqs []*model.SelectRequest, fn func(labels.Labels) error) error
}

// Handlers serves the routes of this package.
type Handlers struct{ o Options }

// New returns Handlers.
func New(o Options) *Handlers { return &Handlers{o} }
