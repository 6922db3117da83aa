package standby

import (
	"fmt"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/api"
)

const (
	// reportedDiscard is how long Status reports discarded changes. It lasts until the morning after a failover.
	reportedDiscard = 24 * time.Hour
	// alertedDiscard is how long they are a condition. It is short, because the operator cannot clear it, but must
	// exceed the wait of condition.StandbyDiffers.
	alertedDiscard = 30 * time.Minute
)

// Status describes a pair, as one node sees it.
type Status struct {
	Role     Role   `json:"role"`
	PeerURL  string `json:"peerURL,omitempty"`  // empty if there is no pair
	PeerRole Role   `json:"peerRole,omitempty"` // empty if the peer does not respond
	// LagSeconds is the age of the oldest samples that the standby may lack. It is nil if that is unknown.
	LagSeconds *float64 `json:"lagSeconds,omitempty"`
	Problems   []string `json:"problems"`
	// Diverged means that the data of the two sides cannot be merged, as after a restore. Problems has the remedy.
	Diverged bool `json:"diverged,omitempty"`
	// CompleteUntil is the time up to which this side had received the writes of the former primary, apart from any gaps
	// in Problems. Only a promotion sets it, and only if that time is known.
	CompleteUntil *time.Time `json:"completeUntil,omitempty"`
}

// Status returns the current status.
func (s *Service) Status() *Status {
	v := s.view.Load()
	last := s.contact.Load()
	status := &Status{Role: v.role, Problems: []string{}}
	for _, p := range s.problems(v, last) {
		status.Problems = append(status.Problems, p.text)
	}
	if s.peer == nil {
		return status
	}
	status.PeerURL = s.peer.url.String()
	if last.failures == 0 {
		status.PeerRole = last.peer.Role
		status.Diverged = areDiverged(v.identity, last.peer.identity)
	}
	until := latestReceived(v, last).Until
	if v.role == Primary {
		until = s.progress(v).Until
	}
	if until != 0 && !v.RolledBack && !last.peer.RolledBack { // The cursors do not reflect a rollback.
		status.LagSeconds = new(max(0, float64(s.o.Node.Now().UnixMilli()-until)/1000))
	}
	return status
}

func (s *Service) problems(v *view, last *contact) (problems []problem) {
	add := func(c *condition.Condition, texts ...string) {
		for _, text := range texts {
			problems = append(problems, problem{text: text, condition: c})
		}
	}
	if text := s.linkProblem(v, last); text != "" {
		add(condition.StandbyStopped, text)
	}
	if err := s.failure.Load(); err != nil {
		add(condition.StandbyStopped, fmt.Sprintf("synchronization fails: %v", *err))
	}
	if age := s.o.Node.Now().Sub(time.UnixMilli(v.DiscardedAt)); v.Discarded != "" && age < reportedDiscard {
		discard := problem{text: "a failover has discarded " + v.Discarded}
		if age < alertedDiscard {
			discard.condition = condition.StandbyDiffers
		}
		problems = append(problems, discard)
	}
	add(condition.StandbyIncomplete, s.gapProblems(v, last)...)
	if !v.isPairedWith(last.peer.identity) {
		return problems
	}
	const lacksDeletions = " has missed deletions while the pair was not configured; make it the standby, and give it an empty data directory"
	if last.peer.PeerLacksDeletions {
		add(condition.StandbyDiffers, "this side"+lacksDeletions)
	}
	if v.PeerLacksDeletions {
		add(condition.StandbyDiffers, "the other side"+lacksDeletions)
	}
	add(condition.StandbyDiffers, s.settingProblems(last.settings)...)
	return problems
}

// linkProblem returns why no data flows between the two sides, or "".
func (s *Service) linkProblem(v *view, last *contact) string {
	other := last.peer.identity
	divergence := divergenceProblem(v, last)
	switch {
	case v.err != nil:
		return v.err.Error()
	case s.peer == nil && v.role != Primary:
		return "this store is a standby, but neither standby-at nor standby-of is set; restore the setting, or run `strandline promote`"
	case s.peer == nil:
		return ""
	case divergence != "":
		return divergence
	case last.mayBeDown() && v.role == Standby && v.Peer != "":
		return fmt.Sprintf("the primary is unreachable: %.500s; if it is down, nothing is scraped and no alert fires until you run `strandline promote` on this side",
			api.Redact(last.err.Error()))
	case last.err != nil:
		return fmt.Sprintf("the exchange with the other side fails: %.500s", api.Redact(last.err.Error()))
	case other.ID == "":
		return "the other side cannot record its role; check its status, and upgrade all of its nodes"
	case other.ID == v.ID:
		return "the URL leads to this store or to a copy of its data directory; a new standby needs an empty one"
	case v.Role != Primary && v.Peer != "" && v.Peer != other.ID:
		return otherPrimaryProblem + "this side"
	case other.Role != Primary && other.Peer != "" && other.Peer != v.ID:
		return otherPrimaryProblem + "the other side"
	case !v.isPairedWith(other) || !other.isPairedWith(v.identity):
		return "the two sides are not paired yet; each must reach the other at its standby-at or standby-of; if this persists, run `strandline standby` on the other side"
	case v.Role == other.Role && v.Term == other.Term:
		return fmt.Sprintf("both sides have the role %s; run `strandline promote` on the one that should be the primary", v.Role)
	}
	return ""
}

func (s *Service) registerMetrics() {
	isStandby := prometheus.GaugeOpts{Name: "strandline_standby", Help: "Whether this server is a standby, or a former primary that is becoming one."}
	s.o.Registerer.MustRegister(prometheus.NewGaugeFunc(isStandby, func() float64 {
		if s.view.Load().role != Primary {
			return 1
		}
		return 0
	}))
	unreachable := prometheus.GaugeOpts{Name: "strandline_standby_peer_unreachable", Help: "Whether the last five requests to the other side of the standby pair have failed."}
	s.o.Registerer.MustRegister(prometheus.NewGaugeFunc(unreachable, func() float64 {
		if s.contact.Load().isUnreachable() {
			return 1
		}
		return 0
	}))
	lag := prometheus.GaugeOpts{Name: "strandline_standby_lag_seconds",
		Help: "Age of the oldest samples that the standby may lack. It is 0 without a standby, and infinite until the first samples are sent."}
	s.o.Registerer.MustRegister(prometheus.NewGaugeFunc(lag, func() float64 {
		if s.peer == nil {
			return 0
		}
		if seconds := s.Status().LagSeconds; seconds != nil {
			return *seconds
		}
		return math.Inf(1)
	}))
}
