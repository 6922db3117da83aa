package alerts

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Store holds alert subscriptions and their queued messages.
type Store model.WatchableRecordStore

// Options of a Service. Nil and zero values mean the defaults named here.
type Options struct {
	Store  Store           // required
	Query  rules.QueryFunc // required
	Parser parser.Parser   // required
	// Manager evaluates the subscriptions, and must be closed after the Service. It is required.
	Manager *rules.Manager
	// Catalog, if set, has the stored rules whose webhook messages the Service also delivers.
	Catalog *rules.Catalog
	// Node must be active, and have the grant for the subscriptions, to evaluate them. Default: a standalone server.
	Node topology.Node

	// AccessOf is auth.Authenticator.AccessOf for the current settings. If it is nil, the subscriptions of teams
	// are suspended.
	AccessOf func(*auth.Owner) (*auth.Access, error)
	// TeamDiffers is rules.Options.TeamDiffers. Nil means never.
	TeamDiffers func(team string) bool
	// MaxSubscriptions limits their number per team or tenant. Default 1000.
	MaxSubscriptions int
	Webhook          webhook.Options       // Store and Targets are filled in
	Clock            clock.Clock           // nil: the machine's
	Logger, Audit    *slog.Logger          // nil: discard
	Registerer       prometheus.Registerer // nil: no metrics
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.AccessOf == nil {
		o.AccessOf = (*auth.Authenticator)(nil).AccessOf
	}
	if o.TeamDiffers == nil {
		o.TeamDiffers = func(string) bool { return false }
	}
	if o.MaxSubscriptions == 0 {
		o.MaxSubscriptions = 1000
	}
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Audit == nil {
		o.Audit = slog.New(slog.DiscardHandler)
	}
}

// Validate reports all invalid options in one error that wraps ErrBadOptions.
func (o *Options) Validate() error {
	var errs []error
	if o.Store == nil || o.Query == nil || o.Parser == nil || o.Manager == nil {
		errs = append(errs, fmt.Errorf("%w: Store, Query, Parser and Manager are required", ErrBadOptions))
	}
	if o.MaxSubscriptions < 0 {
		errs = append(errs, fmt.Errorf("%w: MaxSubscriptions must not be negative", ErrBadOptions))
	}
	return errors.Join(errs...)
}

// Service stores subscriptions, passes them to the rule manager, and delivers webhook messages.
type Service struct {
	o       Options
	hooks   *webhook.Dispatcher
	metrics *metrics
	cancel  context.CancelFunc
	done    sync.WaitGroup
	mu      struct {
		sync.Mutex
		assigned map[string]*assigned // by ID
	}
}

// New starts a Service, which continues from the stored state.
func New(opts *Options) (*Service, error) {
	s := &Service{}
	if opts != nil {
		s.o = *opts
	}
	s.o.EnsureDefaults()
	if err := s.o.Validate(); err != nil {
		return nil, err
	}
	w := s.o.Webhook
	w.Store = s.o.Store
	w.Targets = s
	var err error
	if s.hooks, err = webhook.New(&w); err != nil {
		return nil, err
	}
	if s.metrics, err = newMetrics(s.o.Registerer); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.done.Go(func() { s.follow(ctx) })
	s.done.Go(func() { s.deleteOrphans(ctx) })
	return s, nil
}

// Close withdraws the subscriptions from the rule manager, and waits for deliveries to stop. Queued messages remain.
func (s *Service) Close() error {
	s.cancel()
	s.done.Wait()
	return nil
}

// Dispatcher returns the dispatcher that delivers the messages.
func (s *Service) Dispatcher() *webhook.Dispatcher { return s.hooks }

// HasSubscriptions reports whether any team has a subscription.
func (s *Service) HasSubscriptions() bool { return len(s.o.Store.Records(prefixAll)) > 0 }

func (s *Service) leads() bool { return s.grant() != 0 }

// grant returns 0 unless this node may evaluate the subscriptions, and a different number after another node may have.
func (s *Service) grant() uint64 {
	if !s.o.Node.Active() { // The primary calls the webhooks.
		return 0
	}
	return s.o.Node.Subscriptions().Grant(0)
}

func decode(rec *model.Record) (*Subscription, error) {
	sub := &Subscription{}
	if err := json.Unmarshal(rec.Value, sub); err != nil {
		return nil, errors.New("stored record is not a valid JSON subscription") // the text may hold a secret
	}
	return sub, nil
}

// one returns the record with exactly this key.
func one(st model.RecordStore, key string) (model.Record, bool) {
	for _, rec := range st.Records(key) {
		if rec.Key == key {
			return rec, true
		}
	}
	return model.Record{}, false
}

// Target implements webhook.Targets.
func (s *Service) Target(id string) (webhook.Target, bool) {
	if target, origin := s.ruleWebhook(id); origin != nil {
		return target, true
	}
	rec, ok := s.record(id)
	if !ok {
		return webhook.Target{}, false
	}
	sub, err := decode(&rec)
	if err != nil {
		return webhook.Target{}, false
	}
	return webhook.Target{URL: sub.URL, Secret: sub.Secret, Team: sub.team()}, true
}

// ruleWebhook is rules.Catalog.Webhook for any ID.
func (s *Service) ruleWebhook(id string) (webhook.Target, *rules.Origin) {
	if s.o.Catalog == nil || !strings.HasPrefix(id, webhook.RuleIDPrefix) {
		return webhook.Target{}, nil
	}
	return s.o.Catalog.Webhook(id)
}

// subscriptions returns the valid subscriptions for which keep returns true.
func (s *Service) subscriptions(keep func(*Subscription) bool) (list []*Subscription) {
	for _, rec := range s.o.Store.Records(prefixAll) {
		if sub, err := decode(&rec); err == nil && keep(sub) {
			list = append(list, sub)
		}
	}
	return list
}

// EachQuery calls fn with the expression of every subscription of every team.
func (s *Service) EachQuery(fn func(team, id, name, expr string)) {
	for _, sub := range s.subscriptions(func(*Subscription) bool { return true }) {
		if expr, err := sub.condition(s.o.Parser); err == nil { // Otherwise, it reads nothing.
			fn(sub.team(), sub.ID, sub.title(), expr)
		}
	}
}

// create stores a subscription.
func (s *Service) create(ctx context.Context, o *auth.Owner, body []byte) (*Subscription, error) {
	sub, err := Parse(body, s.o.Parser, s.hooks.Policy())
	if err != nil {
		return nil, err
	}
	sub.Owner = o
	if err := s.checkLimit(sub); err != nil {
		return nil, err
	}
	var id [8]byte
	rand.Read(id[:])
	sub.ID, sub.Created = hex.EncodeToString(id[:]), s.o.Clock.Now().UTC().Truncate(time.Millisecond)
	put, err := sub.put()
	if err != nil {
		return nil, err
	}
	if len(put.Value) > model.MaxRecordValue { // what JSON escapes takes up to six times as much
		return nil, ErrTooLarge
	}
	err = s.o.Store.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: put.Key}}, Changes: []model.Change{put}})
	if errors.Is(err, model.ErrConflict) {
		// An id is never made twice: it is our own change, whose answer was lost.
		err = nil
	}
	return sub, err
}

// remove deletes a subscription, its state and its queue.
func (s *Service) remove(ctx context.Context, key, id string) error {
	changes := append(outbox.Deletions(s.o.Store, id), model.Change{Key: key, Delete: true})
	return s.o.Store.ChangeRecords(ctx, &model.RecordChange{Changes: changes})
}
