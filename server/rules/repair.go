package rules

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// repairInterval is how often the repairer looks for outdated results.
	repairInterval = 2 * time.Second
	// sweepInterval is how often it looks for the records of groups that were removed while this node was not running.
	sweepInterval = 10 * time.Minute
	// maxSavedBytes limits the records in one change.
	maxSavedBytes = 1 << 20
)

// repairer recomputes the outdated results of the groups that this node evaluates, and saves their ledgers. The groups of
// one owner are repaired in sequence, and the owners take turns with each other and with backfills.
type repairer struct {
	catalog *Catalog
	o       *Options
	service *backfill.Service
	workers sync.WaitGroup
	busy    sync.Map // has the fair.Party.Group of each worker

	// Only run uses these.
	known   map[string]bool   // the record keys of the groups with recording rules
	unknown map[string]uint64 // the revisions of all other records at the last sweep
	swept   time.Time
}

// run works until ctx ends.
func (r *repairer) run(ctx context.Context) {
	defer r.workers.Wait()
	m := r.catalog.m
	for clock.Sleep(ctx, r.o.Clock, repairInterval) {
		if !m.o.leads() {
			continue
		}
		m.mu.Lock()
		groups := slices.Collect(maps.Values(m.mu.groups))
		m.mu.Unlock()
		now := r.o.Clock.Now()
		due := map[string][]*group{}
		for _, g := range groups {
			l := g.ledger.Load()
			if l == nil {
				continue
			}
			var arrivals []arrival.Arrival
			arrivals, l.cursor = r.o.Arrivals.tracker.Since(g.spec.id(), l.cursor)
			l.Observe(arrivals, now.UnixMilli())
			if owner := g.spec.party().Group; l.Due(now.UnixMilli()) {
				due[owner] = append(due[owner], g.group)
			}
		}
		if r.o.Outages.ongoing() {
			continue
		}
		r.save(ctx, groups)
		if now.Sub(r.o.Outages.recoveredAt(now)) >= reconnectTime {
			r.startWorkers(ctx, due)
		}
	}
}

func (r *repairer) startWorkers(ctx context.Context, due map[string][]*group) {
	for owner, groups := range due {
		if _, busy := r.busy.LoadOrStore(owner, true); busy {
			continue
		}
		r.workers.Go(func() {
			defer r.busy.Delete(owner)
			for _, g := range groups {
				r.repair(ctx, g)
			}
		})
	}
}

// repair recomputes the outdated results of a group. It ends early if the group stops.
func (r *repairer) repair(ctx context.Context, g *group) {
	l := g.ledger.Load()
	access := l.access.Load()
	if access == nil || l.ctx.Err() != nil || !l.Due(r.o.Clock.Now().UnixMilli()) {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()

	task := l.Start(r.o.Clock.Now().UnixMilli())
	request := &backfill.Repair{
		Group:    liveGroup{catalog: r.catalog, spec: g.spec, access: access}.snapshot(time.Time{}),
		From:     time.UnixMilli(task.From),
		To:       time.UnixMilli(task.To + 1).Add(-time.Nanosecond), // Slots are rounded down to milliseconds.
		Client:   g.spec.party().Client(),
		Appender: r.o.Arrivals.observing(r.o.Appender, arrival.Source{Group: g.spec.id(), Offset: g.spec.Offset, Repair: true}),
	}
	for _, rule := range task.Rules {
		request.Rules = append(request.Rules, backfill.RepairedRule{Since: time.UnixMilli(rule.Since), Series: rule.Series})
	}
	for _, s := range task.Missed {
		request.Missed = append(request.Missed, backfill.Period{From: time.UnixMilli(s.From), To: time.UnixMilli(s.To)})
	}
	res, err := r.service.Repair(r.o.contextOf(ctx, access), request)
	for i, hashes := range res.Series {
		l.AddSeries(i, hashes, len(hashes))
	}
	l.orderDependent.Store(&res.OrderDependent)
	if !res.DecidedAt.IsZero() {
		l.Postpone(repair.Span{From: res.Undecided.From.UnixMilli(), To: res.Undecided.To.UnixMilli()}, res.DecidedAt.UnixMilli())
	}
	l.Finish(task, res.Extended, err, r.o.Clock.Now().UnixMilli())
	g.m.repaired.Add(float64(res.Written))
	switch span := model.Span(task.From, task.To); {
	case ctx.Err() != nil:
	case err != nil:
		g.log.Warn("failed to repair rule results; retrying later", "between", span, "err", err)
	case len(res.Warnings) > 0:
		g.log.Warn("some rule results cannot be repaired", "between", span, "reason", strings.Join(res.Warnings, "; "))
	default:
		g.log.Debug("repaired rule results", "between", span, "samples", res.Written)
	}
}

// save stores the ledgers that have changed, and deletes the records of removed groups. The next call repeats a failed attempt.
func (r *repairer) save(ctx context.Context, groups []*running) {
	now := r.o.Clock.Now().UnixMilli()
	known := map[string]bool{}
	unsaved := map[*groupLedger]repair.Record{}
	var change model.RecordChange
	size := 0
	for _, g := range groups {
		if slices.ContainsFunc(g.rules, func(r *rule) bool { return r.alerts == nil }) {
			known[g.spec.repairKey()] = true
		}
		l := g.ledger.Load()
		if l == nil || l.ctx.Err() != nil || size > maxSavedBytes {
			continue
		}
		record, ok := l.Unsaved(now)
		if !ok {
			continue
		}
		unsaved[l] = record
		value := record.Encode()
		if len(value) > model.MaxRecordValue {
			g.log.Warn("the group has too many recording rules to continue their repair after a restart; divide it")
			continue
		}
		put, _ := repairTable.Put(g.spec.repairKey(), value) // The key is in the table.
		change.Changes = append(change.Changes, put)
		size += len(value)
	}
	change.Changes = append(change.Changes, r.deletions(known)...)
	if len(change.Changes) > 0 {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		if err := r.o.Store.ChangeRecords(ctx, &change); err != nil {
			r.o.Logger.Debug("failed to save the progress of rule repair", "err", err)
			return
		}
	}
	r.known = known
	for l, record := range unsaved {
		l.Saved(record, now)
	}
}

// deletions removes the records of the groups that no longer exist. Otherwise, a group that is paused and resumed would be
// repaired for the time in between.
func (r *repairer) deletions(known map[string]bool) (list []model.Change) {
	for key := range r.known {
		if !known[key] && len(r.o.Store.Records(key)) > 0 {
			list = append(list, model.Change{Key: key, Delete: true})
		}
	}
	now := r.o.Clock.Now()
	if now.Sub(r.swept) < sweepInterval {
		return list
	}
	r.swept = now
	previous := r.unknown
	r.unknown = map[string]uint64{}
	for _, record := range r.o.Store.Records(repairPrefix) {
		if known[record.Key] {
			continue
		}
		r.unknown[record.Key] = record.Rev
		if previous[record.Key] == record.Rev { // No other node saves it either.
			list = append(list, model.Change{Key: record.Key, Delete: true})
		}
	}
	return list
}
