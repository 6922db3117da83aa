package retention

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// Default is the retention of a new store without settings.
	Default = 395 * 24 * time.Hour
	noLimit = -1 // as a retention or as a size limit
)

// Settings are the retention settings of one node. A zero field is not set, and keeps the
// value that the store has recorded.
type Settings struct {
	Retention time.Duration         // negative: forever
	Rules     []model.RetentionRule // empty but not nil: no rules
	Bytes     int64                 // negative: no limit
}

// policyID identifies a policy, or the settings of a node. A zero field is not set.
type policyID struct {
	Retention time.Duration `json:"retention,omitempty"`
	Rules     string        `json:"rules,omitempty"` // a digest
	Bytes     int64         `json:"bytes,omitempty"`
}

func (s Settings) id() policyID {
	id := policyID{Retention: max(s.Retention, noLimit), Bytes: max(s.Bytes, noLimit)}
	if s.Rules != nil {
		var text []byte
		for _, r := range s.Rules {
			text = fmt.Appendln(text, r.Selector(), int64(max(r.Keep, noLimit)), int64(r.DownsampleAfter))
		}
		id.Rules = fmt.Sprintf("%.12x", sha256.Sum256(text))
	}
	return id
}

// over fills the fields that are not set from base.
func (id policyID) over(base policyID) policyID {
	return policyID{cmp.Or(id.Retention, base.Retention), cmp.Or(id.Rules, base.Rules), cmp.Or(id.Bytes, base.Bytes)}
}

func newPolicy(retention time.Duration, rules []model.RetentionRule, bytes int64) *Policy {
	s := Settings{retention, append([]model.RetentionRule{}, rules...), bytes}
	id := s.id()
	return &Policy{rules: s.Rules, fallback: id.Retention, bytes: id.Bytes, id: id}
}

func defaultPolicy() *Policy { return newPolicy(Default, nil, noLimit) }

// with returns the policy that results from applying the settings that are set.
func (p *Policy) with(s Settings) *Policy {
	if s.Rules == nil {
		s.Rules = p.rules
	}
	return newPolicy(cmp.Or(s.Retention, p.fallback), s.Rules, cmp.Or(s.Bytes, p.bytes))
}

// larger returns the larger of two limits. A negative limit is larger than any other.
func larger[T ~int64](a, b T) T {
	if a < 0 || b < 0 {
		return noLimit
	}
	return max(a, b)
}

// rule returns rule i with its effective limits, or the fallback for i == len(p.rules).
func (p *Policy) rule(i int) (r model.RetentionRule) {
	if i < len(p.rules) {
		r = p.rules[i]
	}
	r.Keep, r.DownsampleAfter = max(p.keep(i), noLimit), cmp.Or(r.DownsampleAfter, noLimit)
	return r
}

// keepsAllOf reports whether p provably keeps every series, and its raw samples, at least as long as old.
func (p *Policy) keepsAllOf(old *Policy) bool {
	for i := range len(p.rules) + 1 {
		for j := range len(old.rules) + 1 {
			a, b := p.rule(i), old.rule(j)
			if larger(a.Keep, b.Keep) == a.Keep && larger(a.DownsampleAfter, b.DownsampleAfter) == a.DownsampleAfter {
				continue
			}
			both := model.RetentionRule{Matchers: slices.Concat(a.Matchers, b.Matchers)}
			if !both.Contradictory() && both.ShadowedBy(p.rules[:i]) < 0 && both.ShadowedBy(old.rules[:j]) < 0 {
				return false
			}
		}
	}
	return true
}

// extends reports whether one node may replace the rules of old with those of p. Equivalent rules do not
// qualify, because two nodes would keep replacing each other's. Neither does the removal of a rule that
// would protect its series from a shorter retention later.
func (p *Policy) extends(old *Policy) bool {
	shortest := Settings{Retention: 1}
	return p.keepsAllOf(old) && !old.keepsAllOf(p) && p.with(shortest).keepsAllOf(old.with(shortest))
}

// Report is what the other members of a cluster need to know about a node's retention
// settings. It is exchanged as JSON. The zero value represents a node that has set nothing.
type Report struct {
	// Settings identifies the node's settings, unless Proposed does. Use the method settings.
	Settings policyID `json:"settings,omitzero"`
	// Proposed replaces Settings while they may require a confirmation. Release 0.8.0 records an agreed policy without
	// one, so it must not see an agreement.
	Proposed policyID `json:"proposed,omitzero"`
	// Harmless is an agreed policy that needs no confirmation for the samples on this node, and Share its impact on them.
	Harmless policyID `json:"harmless,omitzero"`
	Share    float64  `json:"share,omitempty"`
	// Overdue reports that the node withholds the deletion of overdue samples.
	Overdue bool `json:"overdue,omitempty"`
	// New reports that the node started empty, and knows of no member that did not. It is false if the
	// default retention would delete samples that the node has accepted since.
	New bool `json:"new,omitempty"`
	// FitsIn is the suspended size limit if the node's blocks are within it, and otherwise 0. See SuspendedKey.
	FitsIn int64 `json:"fitsIn,omitempty"`
	// Bytes is the size of the node's blocks that counted against the size limit at its last maintenance run.
	Bytes int64 `json:"bytes,omitempty"`
	// DiskLimit is the size limit that suits the node's disk, or 0. See Manager.SetDiskLimit.
	DiskLimit int64 `json:"diskLimit,omitempty"`
	// Starts describes the node's replicas at that run. Older versions do not set it.
	Starts shardStarts `json:"starts,omitempty"`
}

// settings returns the ID of the node's settings.
func (r *Report) settings() policyID { return cmp.Or(r.Proposed, r.Settings) }

// setSettings stores the ID of the node's settings. cleared reports that they need no confirmation on this node.
func (r *Report) setSettings(id policyID, cleared bool) {
	r.Settings = policyID{}
	r.Proposed = policyID{}
	if cleared {
		r.Settings = id
	} else {
		r.Proposed = id
	}
}

// agreement compares the settings of the members.
type agreement struct {
	extended    *Policy  // the recorded policy with the changes that only keep more
	wanted      *Policy  // extended with all of this node's settings
	differing   []string // members whose settings result in another policy than wanted
	unreachable []string
}

// reduces reports whether this node's settings include a change that may delete more.
func (a *agreement) reduces() bool { return a.wanted.id != a.extended.id }

// agreed reports whether every member has explicitly set such a change.
func (a *agreement) agreed() bool {
	return a.reduces() && len(a.differing)+len(a.unreachable) == 0
}

// compareSettings requires agreement on the whole policy, because a shorter retention that all members
// have set must not apply to series that a rule on only one of them keeps.
func compareSettings(recorded *Policy, own Settings, peers map[string]*Report) (a agreement) {
	retention, bytes := larger(recorded.fallback, own.Retention), larger(recorded.bytes, own.Bytes)
	for _, r := range peers {
		if r != nil {
			retention, bytes = larger(retention, r.settings().Retention), larger(bytes, r.settings().Bytes)
		}
	}
	a.extended = newPolicy(retention, recorded.rules, bytes)
	if p := a.extended.with(Settings{Rules: own.Rules}); p.id != a.extended.id && p.extends(a.extended) {
		a.extended = p
	}
	limit := largestLimit(own, peers)
	a.wanted = a.extended.with(own).with(Settings{Bytes: limit})
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		if r := peers[name]; r == nil {
			a.unreachable = append(a.unreachable, name)
		} else if (policyID{Bytes: limit}).over(r.settings()).over(a.extended.id) != a.wanted.id {
			a.differing = append(a.differing, name)
		}
	}
	return a
}

// largestLimit returns the largest size limit of all members if each has set one, and otherwise 0. Unlike a
// retention, it is agreed even if the values differ, because each member's limit deletes at least as much.
func largestLimit(own Settings, peers map[string]*Report) int64 {
	smallest, largest := own.Bytes, own.Bytes
	for _, r := range peers {
		if r != nil {
			smallest, largest = min(smallest, r.settings().Bytes), max(largest, r.settings().Bytes)
		}
	}
	if smallest <= 0 {
		return 0
	}
	return largest
}

// policyInput is the snapshot from which a node decides on the policy.
type policyInput struct {
	agreement
	peers  map[string]*Report // all other members; nil for one that did not respond
	change impact             // of the wanted policy on this node's samples
	behind bool               // this node's replicas may lack committed samples, so change can miss some
}

// policyDecision is what a node records and reports.
type policyDecision struct {
	agreement
	policy   *Policy
	harmless policyID // see Report
	share    float64  // the largest impact of policy on any member, if it is a reduction
	behind   bool     // an agreed change waits for this node's replicas
}

// decidePolicy returns the next policy. It never includes a reduction that requires a confirmation.
func decidePolicy(in *policyInput) policyDecision {
	d := policyDecision{agreement: in.agreement, policy: in.extended}
	if !in.agreed() || in.change.large {
		return d
	}
	if in.behind {
		d.behind = true
		return d
	}

	// The members have different shards, so each of them must have examined its own.
	d.harmless = in.wanted.id
	share := in.change.share
	for _, r := range in.peers {
		if r.Harmless != in.wanted.id {
			return d
		}
		share = max(share, r.Share)
	}

	d.policy = in.wanted
	d.share = share
	return d
}

// inferPolicy returns the first policy of a store that has samples but no record. shards has the cutoffs
// of each shard, of which the last is that of the series without a rule. downsampled reports whether the
// shards are downsampled as far as this node's rules require.
//
// The age of a cutoff does not reveal the retention, because older versions stop advancing it when the
// retention is increased. It can only confirm this node's setting or the default. All other series are kept
// forever, and no size limit applies, until the members agree on a policy.
func inferPolicy(shards []shard.Cutoffs, downsampled bool, own Settings, now, latest time.Time) *Policy {
	first := shards[0]
	if slices.ContainsFunc(shards, func(cs shard.Cutoffs) bool { return !cs.SameMatchers(first) }) {
		return newPolicy(noLimit, nil, noLimit)
	}
	confirmed := func(i int, candidates ...time.Duration) time.Duration {
		for _, keep := range candidates {
			// Cutoffs advance hourly, and now is at most timing.MaxJump after the last maintenance. now lags while this
			// node distrusts the clock, but the cutoffs may have followed the latest time.
			from, to := now.Add(-keep-timing.MaxJump-time.Hour).UnixMilli(), max(now.UnixMilli(), latest.UnixMilli())+(timing.MaxJump-keep).Milliseconds()
			if keep > 0 && !slices.ContainsFunc(shards, func(cs shard.Cutoffs) bool { return cs[i].T < from || cs[i].T > to }) {
				return keep
			}
		}
		return noLimit
	}
	configured := defaultPolicy().with(own)
	sameRules := configured.hourly(now).SameMatchers(first)
	rules := make([]model.RetentionRule, len(first)-1)
	for i := range rules {
		rules[i] = model.RetentionRule{Matchers: first[i].Match, Keep: noLimit}
		if sameRules && confirmed(i, configured.keep(i)) > 0 {
			rules[i].Keep = own.Rules[i].Keep
		}
		if sameRules && downsampled {
			rules[i].DownsampleAfter = own.Rules[i].DownsampleAfter
		}
	}
	return newPolicy(confirmed(len(rules), own.Retention, Default), rules, noLimit)
}

// cutoffsOf returns the cutoffs of a shard, with a last one for the series that match no rule.
func cutoffsOf(s *shard.Shard) shard.Cutoffs {
	if rules := s.RetentionRules(); len(rules) > 0 {
		return rules
	}
	return shard.Cutoffs{{T: s.Stats().Cut}}
}
