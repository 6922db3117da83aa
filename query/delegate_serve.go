package query

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/strandline-db/strandline/query/internal/delegated"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/partial"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Reasons why a node declines a delegated query.
var (
	errOtherSettings  = errors.New("the nodes have different query settings")
	errLargeDelegated = errors.New("the result is too large to delegate")
)

// EvaluateDelegated evaluates a query for an engine on another node (see QueryOptions.Delegate). If the query fails, the
// response declines it, and that engine evaluates it locally. An error is returned only if ctx ends or the request is
// malformed.
func (e *Engine) EvaluateDelegated(ctx context.Context, request []byte) ([]byte, error) {
	req, err := delegated.ParseRequest(request)
	if err != nil {
		return nil, err
	}
	response, err := e.evaluateDelegated(ctx, req)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if err != nil {
		response = &delegated.Response{Declined: "the node has declined the query: " + err.Error()}
	}
	return response.Append(nil), nil
}

func (e *Engine) evaluateDelegated(ctx context.Context, req *delegated.Request) (_ *delegated.Response, err error) {
	defer func() {
		if p := recover(); p != nil { // No HTTP handler recovers here, so a panic would stop the process.
			e.opts.Logger.ErrorContext(ctx, "delegated query panicked", "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("unexpected error: %v", p)
		}
	}()
	if req.Settings != e.settingsHash() {
		return nil, errOtherSettings
	}
	var metered peakMeter
	res, err := e.runDelegated(Allowance{Samples: req.Allowance, Meter: &metered, Workers: req.Workers}.Context(ctx), req)
	if err != nil {
		return nil, err
	}
	defer res.Close()
	size, unused := footprint.Value(res.Value)
	if size-unused > maxDelegatedBytes {
		return nil, errLargeDelegated
	}
	if err := budget.Of(ctx).Reserve(2 * int64(size-unused)); err != nil { // the encoded result and the response
		return nil, err
	}
	notes, err := notesOf(res.Warnings, req.Expr)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(notes, func(a, b partial.Note) int { return strings.Compare(a.Raw, b.Raw) }) // for a stable tag
	result, err := delegated.AppendResult(make([]byte, 0, size-unused), res.Value, notes)
	if err != nil {
		return nil, err
	}
	response := &delegated.Response{
		Engine: res.cost.engine, Series: res.cost.series, Samples: res.cost.samples, Metered: metered.peak(), Tag: delegated.TagOf(result),
	}
	if response.Tag != req.Known {
		response.Result = result
	}
	return response, nil
}

// runDelegated evaluates a request in its scope. It does not wait for the object store, for which only the node that
// has received the query can free its slot.
func (e *Engine) runDelegated(ctx context.Context, req *delegated.Request) (*Result, error) {
	if _, err := budget.Of(ctx).ReserveParse(ParsedBytes(req.Scope)); err != nil {
		return nil, err
	}
	if req.Scope != "" {
		s, err := scope.FromString(req.Scope)
		if err != nil {
			return nil, err
		}
		ctx = scope.With(ctx, s)
	}
	ctx = model.WithObjectReads(ctx, &model.ObjectReads{BeforeWait: func(context.Context) error { return errNeedsObjects }})
	o := QueryOptions{Lookback: req.Lookback, StartTimestamps: &req.StartTimestamps, Client: "delegated query", Source: SourceFragment}
	if req.Step == 0 {
		return e.Instant(ctx, req.Expr, req.Start, o)
	}
	return e.Range(ctx, req.Expr, req.Start, req.End, req.Step, o)
}

// peakMeter is a Meter that keeps the highest count.
type peakMeter struct {
	mu struct {
		sync.Mutex
		samples int64
	}
}

// Queried implements Meter.
func (m *peakMeter) Queried(samples int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.samples = max(m.mu.samples, samples)
}

func (m *peakMeter) peak() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.samples
}
