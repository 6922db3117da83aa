package backfill

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

// Options configure a Service. All fields except LatestCutoff and RemovedByRulesBefore are required.
type Options struct {
	Engine *query.Engine
	Reader model.Reader // for the results that are already stored
	// ExpiredBefore returns the time in milliseconds before which retention may have removed samples of a selector.
	ExpiredBefore func(selector []*labels.Matcher) int64
	// LatestCutoff returns the latest retention cutoff of any shard in a cluster, in milliseconds. It must fail if that is unknown.
	LatestCutoff func(context.Context) (int64, error)
	// RemovedByRulesBefore is like ExpiredBefore for the retention rules that are or were in effect.
	RemovedByRulesBefore func(selector []*labels.Matcher) int64
	// StoredKey returns the key under which the Appender stores a series, which differs if it drops labels.
	StoredKey func(key []byte) []byte
}

// Service runs the backfills of this node, and reports those of all nodes. The request that its methods receive is the
// context of an HTTP request, with its identity, scope and quotas.
type Service struct {
	*Options
	host   Host
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   sync.WaitGroup
	turn   chan struct{} // the backfills of a node take turns, one batch at a time
	starts sync.Mutex    // orders new backfills with each other and with Close
}

// New returns a Service, which retains o. The caller must close it.
func New(host Host, o *Options) *Service {
	s := &Service{Options: o, host: host, turn: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	return s
}

// Close interrupts the backfills of this node, and waits until they have recorded that.
func (s *Service) Close() {
	s.starts.Lock()
	s.cancel(errInterrupted)
	s.starts.Unlock()
	s.done.Wait()
}

// MayActFor reports whether a request may backfill the rules of a team, and see its backfills.
func MayActFor(request context.Context, team string) bool {
	return auth.Of(request).Team == team || auth.ManagesAllTeams(request)
}

// List returns the backfills of the request's team, newest first. Their errors can name series, so a client with a
// scope sees only those that were started with the same one.
func (s *Service) List(request context.Context) []Status {
	own := auth.ScopeOf(request)
	return slices.DeleteFunc(s.list(), func(status Status) bool {
		return !MayActFor(request, status.Team) || own != nil && own.String() != status.Scope
	})
}

// Get returns the status of one of the backfills of List.
func (s *Service) Get(request context.Context, id string) (*Status, error) {
	if err := withTimeout(s.host.Node.SyncMetadata); err != nil { // it may have been started on another node
		return nil, err
	}
	for _, status := range s.List(request) {
		if status.ID == id {
			return &status, nil
		}
	}
	return nil, ErrNotFound
}

// Cancel stops a running backfill on any node. The results that it has stored remain.
func (s *Service) Cancel(request context.Context, id string) (*Status, error) {
	if _, err := s.Get(request, id); err != nil {
		return nil, err
	}
	return s.update(s.ctx, id, func(status *Status) { status.State = Canceled })
}

// Start plans the backfill for the Request in the body, and runs it in the background with the quotas of the request.
func (s *Service) Start(rc *fasthttp.RequestCtx) (*Status, error) {
	if err := withTimeout(s.host.Node.SyncMetadata); err != nil { // the rules may have been saved on another node
		return nil, err
	}

	s.starts.Lock()
	defer s.starts.Unlock()
	if s.ctx.Err() != nil {
		return nil, model.ErrClosed
	}
	j, err := s.newJob(rc, rc.PostBody())
	if err != nil {
		return nil, &query.Error{Kind: query.BadData, Err: fmt.Errorf("cannot start the backfill: %w", err)}
	}

	status := j.mu.status
	if err := s.create(s.ctx, &status); err != nil {
		return nil, err
	}
	allowance := quota.Allowance(rc)
	if allowance.Workers == 0 { // Leave half of the CPUs to other work, unless the caller has its own limit.
		allowance.Workers = max(1, runtime.GOMAXPROCS(0)/2)
	}
	ctx := historyContext(allowance.Context(quota.Context(s.ctx, rc)), rc)
	s.done.Go(func() { j.run(ctx) })
	return &status, nil
}

// historyContext marks the results of a backfill as history, so that series that have ended do not use the capacity of
// live ones. As in an import, only an admin without a scope is exempt from the series limits.
func historyContext(ctx, request context.Context) context.Context {
	if auth.Of(request).Role == auth.Admin && auth.ScopeOf(request) == nil {
		return model.WithHistory(ctx)
	}
	return model.WithLimitedHistory(ctx)
}

func (s *Service) newJob(request context.Context, body []byte) (*job, error) {
	now := s.host.Clock.Now()
	req, err := decodeRequest(body, now)
	if err != nil {
		return nil, err
	}
	permitted, excluded := s.host.Groups(request)
	p, err := newPlan(&req, permitted, excluded, s.Engine, now)
	if err != nil {
		return nil, err
	}
	definition := p.digest()
	if req.Definition != "" && req.Definition != definition {
		return nil, errRedefined
	}
	j := &job{Service: s, plan: p, recompute: req.Recompute, dryRun: req.DryRun, ignoreDeletions: req.IgnoreDeletions}
	j.mu.status = Status{
		ID:               strings.ToLower(rand.Text()),
		Request:          req,
		CreatedBy:        auth.Of(request).Name,
		Team:             auth.Of(request).Team,
		Scope:            auth.ScopeOf(request).String(),
		Created:          now.UTC(),
		State:            Running,
		Definition:       definition,
		TotalEvaluations: p.evaluations,
	}
	for _, g := range p.groups {
		j.mu.status.Rules += len(g.rules)
	}
	j.checkInputs()
	return j, nil
}

// removedBefore returns the time in milliseconds before which a current or former retention setting may have removed
// samples that a rule reads.
func (s *Service) removedBefore(r *plannedRule) int64 {
	cutoff := int64(math.MinInt64)
	for _, selector := range r.selectors {
		cutoff = max(cutoff, s.ExpiredBefore(selector))
		if s.RemovedByRulesBefore != nil {
			cutoff = max(cutoff, s.RemovedByRulesBefore(selector))
		}
	}
	return cutoff
}

// latestCutoff returns the result of LatestCutoff. Its errors are temporary.
func (s *Service) latestCutoff(ctx context.Context) (int64, error) {
	if s.LatestCutoff == nil {
		return math.MinInt64, nil
	}
	cutoff, err := s.LatestCutoff(ctx)
	if err != nil {
		return 0, &query.Error{Kind: query.Unavailable, Err: fmt.Errorf("recomputing history requires all nodes to be reachable and upgraded: %w", err)}
	}
	return cutoff, nil
}

func withTimeout(f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	return f(ctx)
}
