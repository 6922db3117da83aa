package pushdown

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/query/internal/cache"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/fragment"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// A result that is pushed down stays in memory until the query ends, and is several times as large as in a local
// evaluation. It may therefore use only 1/partialShare of the read's memory, or minPartialBytes. The samples of a larger
// one are streamed instead.
const (
	partialShare    = 4
	minPartialBytes = 64 << 10
)

// Reasons for reading the raw samples, as traces show them.
var (
	errLargeResult   = errors.New("the partial result is too large")
	errRecentlyUnfit = errors.New("a recent attempt to push down this expression has failed")
)

// unfitError is the reason that a node has given for declining a fragment.
type unfitError string

func (e unfitError) Error() string { return string(e) }

// gather returns the merged responses of all nodes to a request. If one needs the object store, it first frees the query's slot
// for local data.
func (p *push) gather(ctx context.Context, req partial.Request) (*partial.Answer, error) {
	limit := p.query.Source.Allowance
	if err := limit.Check(p.spent.Load()); err != nil {
		return nil, err
	}
	req.Allowance = limit.Samples
	req.Trace = p.query.Tracer != nil
	merged, err := p.request(ctx, &req)
	if err == nil && merged.Unfit == fragment.ErrNeedsObjects.Error() {
		merged, err = p.requestWithObjects(ctx, &req)
	}
	if err == nil && merged.Unfit != "" {
		return nil, unfitError(merged.Unfit)
	}
	return merged, err
}

func (p *push) requestWithObjects(ctx context.Context, req *partial.Request) (*partial.Answer, error) {
	reads := model.ObjectReadsOf(ctx)
	if err := reads.Wait(ctx); err != nil {
		return nil, err
	}
	omissions, _ := model.OmissionsOf(ctx)
	if deadline, ok := ctx.Deadline(); ok && omissions != nil { // only reading the samples can give a partial result
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	req.Objects = true
	merged, err := p.request(ctx, req)
	if merged != nil {
		reads.Add(merged.Cost.Objects)
	}
	return merged, err
}

// request sends a request to all nodes and merges their responses.
func (p *push) request(ctx context.Context, req *partial.Request) (_ *partial.Answer, err error) {
	memory := &budget.Meter{Read: budget.Of(ctx)}
	defer func() {
		if err != nil {
			memory.ReleaseTo(0)
		}
	}()
	req.MaxBytes = max(budget.Of(ctx).Remaining()/partialShare, minPartialBytes)
	responses, err := p.send(ctx, *req, memory)
	if err != nil {
		return nil, err
	}
	merged := partial.Merge(req, responses)
	if req.MaxSeries > 0 && merged.Cost.Series > int64(req.MaxSeries) {
		return nil, model.TooManySeries(req.MaxSeries)
	}
	size := merged.Bytes()
	if int64(size) > req.MaxBytes {
		return nil, errLargeResult
	}
	return merged, footprint.Resize(memory, size)
}

// send sends a request to the nodes and decodes their responses. If it is repeated, they omit the labels that they have sent
// before.
func (p *push) send(ctx context.Context, req partial.Request, memory *budget.Meter) ([]*partial.Answer, error) {
	received := &partial.ReceivedLabels{}
	if lease := p.acquireLabels(&req); lease.Work != nil {
		received = lease.Work
		req.Session = p.Session
		req.Known = received.Known()
		defer func() {
			if received.Bytes() > lease.MaxBytes {
				*received = partial.ReceivedLabels{}
			}
			lease.Release()
		}()
	}
	responses, err := p.Cluster.Scatter(ctx, req.Append(nil))
	if err != nil {
		return nil, err
	}
	return received.Parse(memory, responses, &req, p.MaxSamples)
}

// acquireLabels returns the lease for the labels of the earlier responses to a request.
func (p *push) acquireLabels(req *partial.Request) cache.Lease[partial.ReceivedLabels] {
	if p.cache == nil || req.Measure {
		return cache.Lease[partial.ReceivedLabels]{}
	}
	return cache.Acquire[partial.ReceivedLabels](p.cache, fragment.Key(req, cache.MergesFragment))
}

// gatherUnlessUnfit is like gather, but does not repeat a request that has recently been unfit, because the nodes
// would do much of the work twice.
func (p *push) gatherUnlessUnfit(ctx context.Context, req partial.Request) (*partial.Answer, error) {
	known, release := p.historyOf(&req)
	defer release()
	if known.unfit {
		return nil, errRecentlyUnfit
	}
	merged, err := p.gather(ctx, req)
	_, declined := errors.AsType[unfitError](err)
	known.unfit = declined || errors.Is(err, errLargeResult)
	return merged, err
}

// historyLifetime is how long a history is used.
const historyLifetime = 10 * time.Minute

// history is what the querying node has learned about a repeated fragment. It affects only the cost of a query.
type history struct {
	since time.Time
	sizes joinSizes // zero if they have not been measured
	unfit bool      // see gatherUnlessUnfit
}

// Bytes implements cache.Work.
func (*history) Bytes() int64 { return 0 }

// historyOf returns the history of a fragment over time ranges of one length. The caller may update it, and must then
// call release.
func (p *push) historyOf(req *partial.Request) (_ *history, release func()) {
	key := cache.Key{Text: fmt.Sprint(req.End.Sub(req.Start), req.Step, req), Scope: req.Scope, Role: cache.PlansFragment}
	lease := cache.Acquire[history](p.cache, key)
	if lease.Work == nil {
		return &history{}, lease.Release
	}
	if now := p.Clock.Now(); now.Sub(lease.Work.since).Abs() > historyLifetime {
		*lease.Work = history{since: now}
	}
	return lease.Work, lease.Release
}
