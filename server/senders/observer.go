package senders

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
	"unique"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxLag is the maximum age of a sample that is not part of a backlog or an import.
	maxLag = 10 * time.Minute
	// maxIdle is how long a node remembers a target without samples.
	maxIdle = 10 * time.Minute

	// A node tracks this many targets and senders, which use about 20 MiB each. See quota.
	maxTargets = 200_000
	maxSenders = 10_000
	// maxKeyBytes limits the labels of a tracked target.
	maxKeyBytes = 2048
)

// client identifies who has authenticated a write.
type client struct {
	Team       string `json:"team,omitempty"`
	Credential string `json:"credential,omitempty"`
	Scope      string `json:"scope,omitempty"` // It includes the tenant.
}

// owner has its own part of each limit. A client can invent tenants, so those of one team share it.
type owner struct {
	team     string
	isScoped bool
}

func (c client) owner() owner { return owner{team: c.Team, isScoped: c.Scope != ""} }

// observer learns the senders of the writes that this node receives.
type observer struct {
	replicaLabel string
	mu           struct {
		sync.Mutex
		accounts         map[client]*account
		targets, senders quota
		omitted          int // reports since the last snapshot
	}
}

// account has the state of one client, which no other client can change.
type account struct {
	client  client
	targets map[uint64]*target // by the hash of the key, so each replica of an HA pair has its own
	senders map[string]*sender // by their labels
	// latest has the last sender on each connection. A sender is only under the one that it has used last.
	latest map[uint64]*sender
}

type sender struct {
	labels labels.Labels
	since  time.Time // the first arrival of any target

	connection uint64 // of its last request
}

type target struct {
	id     uint64 // the hash of its labels without the replica label
	job    unique.Handle[string]
	isPod  bool
	sender *sender

	// These are arrivals of samples that are not stale markers. firstCurrent ignores a backlog.
	firstCurrent, last time.Time
	ended              bool
}

func newObserver(replicaLabel string) *observer {
	o := &observer{replicaLabel: replicaLabel}
	o.mu.accounts = map[client]*account{}
	o.mu.targets = newQuota(maxTargets)
	o.mu.senders = newQuota(maxSenders)
	return o
}

// observe records the reports of a batch. All of them are from one sender.
func (o *observer) observe(from client, connection uint64, b *model.Batch, reports []report, now time.Time) {
	// A write never waits. The next scrape repeats the same facts.
	if !o.mu.TryLock() {
		return
	}
	defer o.mu.Unlock()

	a := o.mu.accounts[from]
	if a == nil {
		a = &account{client: from, targets: map[uint64]*target{}, senders: map[string]*sender{}, latest: map[uint64]*sender{}}
		o.mu.accounts[from] = a
	}

	name := withoutTargetLabels(a.sharedLabels(reports, o.replicaLabel), b)
	if previous := a.latest[connection]; previous != nil {
		name = withoutDifferingTargetLabels(name, previous.labels)
	}
	s := o.senderLocked(a, name, now)
	if s == nil {
		o.mu.omitted += len(reports)
		return
	}

	a.forgetConnection(s)
	s.connection = connection
	a.latest[connection] = s

	for _, r := range reports {
		if t := o.targetLocked(a, r); t != nil {
			t.update(s, r, now)
		}
	}
}

func (a *account) forgetConnection(s *sender) {
	if a.latest[s.connection] == s {
		delete(a.latest, s.connection)
	}
}

// sharedLabels returns the labels that the targets of some reports share with each other, and with all targets that have
// been in a batch with them before.
func (a *account) sharedLabels(reports []report, replicaLabel string) (shared labels.Labels) {
	for i, r := range reports {
		var own labels.Labels
		if t := a.targets[r.hash]; t != nil {
			own = t.sender.labels
		} else {
			own = possibleExternalLabels(r.labels(), replicaLabel)
		}

		if i == 0 {
			shared = own
		} else if !isSubset(shared, own) {
			shared = filterLabels(shared, func(l labels.Label) bool { return own.Get(l.Name) == l.Value })
		}
	}
	return shared
}

// senderLocked returns the sender with some labels, or nil if it is new and exceeds the limit.
func (o *observer) senderLocked(a *account, ls labels.Labels, now time.Time) *sender {
	var buffer [256]byte
	key := ls.Bytes(buffer[:0])
	if s := a.senders[string(key)]; s != nil {
		return s
	}
	if !o.mu.senders.acquire(a.client.owner()) {
		return nil
	}

	s := &sender{labels: ls, since: now}
	a.senders[string(key)] = s
	return s
}

// targetLocked returns the target of a report, or nil if it is new and exceeds the limit.
func (o *observer) targetLocked(a *account, r report) *target {
	if t := a.targets[r.hash]; t != nil {
		return t
	}
	if !o.mu.targets.acquire(a.client.owner()) {
		o.mu.omitted++
		return nil
	}

	ls := labels.NewBuilder(r.labels()).Del(o.replicaLabel).Labels()
	t := &target{id: ls.Hash(), job: unique.Make(ls.Get(commonmodel.JobLabel)), isPod: hasLabel(ls, isPodLabel)}
	a.targets[r.hash] = t
	return t
}

func (t *target) update(s *sender, r report, now time.Time) {
	if t.sender != nil && t.sender.since.Before(s.since) { // Only the name of the sender is new.
		s.since = t.sender.since
	}
	t.sender = s

	t.ended = r.isMarker
	if r.isMarker {
		return
	}
	t.last = now
	if t.firstCurrent.IsZero() && now.Sub(r.at) <= maxLag {
		t.firstCurrent = now
	}
}

// activity is what this node has recently received from a sender.
type activity struct {
	client client
	labels labels.Labels

	since, last time.Time      // the first and the last arrival
	targets     []activeTarget // sorted by ID; none has ended
}

type activeTarget struct {
	id                 uint64
	job                string
	isPod              bool
	firstCurrent, last time.Time
}

// snapshot discards the idle targets, and returns the senders of the others. omitted is the number of reports that have
// exceeded a limit since the previous call.
func (o *observer) snapshot(now time.Time) (list []*activity, omitted int) {
	o.mu.Lock()
	for from, a := range o.mu.accounts {
		list = slices.AppendSeq(list, maps.Values(o.sweepLocked(a, now)))
		if len(a.targets) == 0 {
			delete(o.mu.accounts, from)
		}
	}
	omitted = o.mu.omitted
	o.mu.omitted = 0
	o.mu.Unlock()

	for _, a := range list {
		slices.SortFunc(a.targets, func(x, y activeTarget) int { return cmp.Or(cmp.Compare(x.id, y.id), y.last.Compare(x.last)) })

		// The replicas of an HA pair have the same targets.
		a.targets = slices.CompactFunc(a.targets, func(x, y activeTarget) bool { return x.id == y.id })
	}
	slices.SortFunc(list, func(x, y *activity) int { return labels.Compare(x.labels, y.labels) })
	return list, omitted
}

// sweepLocked discards the ended and idle targets of an account, and the senders without targets. It returns the others.
func (o *observer) sweepLocked(a *account, now time.Time) map[*sender]*activity {
	active := map[*sender]*activity{}
	for hash, t := range a.targets {
		if t.ended || now.Sub(t.last) > maxIdle {
			delete(a.targets, hash)
			o.mu.targets.release(a.client.owner())
			continue
		}

		if active[t.sender] == nil {
			active[t.sender] = &activity{client: a.client, labels: t.sender.labels, since: t.sender.since}
		}
		active[t.sender].add(t)
	}

	for key, s := range a.senders {
		if active[s] == nil {
			a.forgetConnection(s)
			delete(a.senders, key)
			o.mu.senders.release(a.client.owner())
		}
	}
	return active
}

func (a *activity) add(t *target) {
	a.targets = append(a.targets, activeTarget{id: t.id, job: t.job.Value(), isPod: t.isPod, firstCurrent: t.firstCurrent, last: t.last})
	a.last = later(a.last, t.last)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
