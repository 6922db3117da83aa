package senders

import (
	"context"
	_ "embed"
	"errors"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/scope"
)

const path = "/api/v1/status/silent_senders"

//go:embed openapi.yaml
var definitions string

// errNotFound is also the error for a sender of another team, so that it does not reveal that sender.
var errNotFound = errors.New("no silent sender that you can dismiss has this ID; it may have returned or been dismissed")

// Silent describes the senders and targets that have stopped without stale markers.
type Silent struct {
	Senders []SilentSender `json:"senders"`
	// Targets counts those of Senders, and any others that have been silent for less than the grace period of alerts.
	Targets int `json:"targets"`
}

// SilentSender is a sender for which StrandlineSenderSilent fires.
type SilentSender struct {
	ID         string            `json:"id"`
	Labels     map[string]string `json:"labels"`
	Credential string            `json:"credential,omitempty"`
	Team       string            `json:"team,omitempty"`
	Targets    int               `json:"targets"`
	Since      time.Time         `json:"since"`
	Until      time.Time         `json:"until"` // when the alert ends at the latest
	// ReadOnly means that the client can read the series of the sender, but does not own them.
	ReadOnly bool `json:"readOnly,omitempty"`
}

// Routes returns the routes that list and dismiss silent senders. See [server.Feature].
func (s *Service) Routes() []routing.Route {
	return routing.Declare(routing.Status, definitions, []routing.Route{
		{
			Methods: []string{"GET"}, Path: path,
			Summary: "List the senders that have stopped without stale markers, and count the silent targets",
			Role:    auth.Read, Scoped: true, Admission: routing.QueuedSeparately,
			Strict:   true,
			Response: Silent{},
			Data:     s.list,
		},
		{
			Methods: []string{"DELETE"}, Path: path,
			Summary: "Dismiss a silent sender, which resolves its alert",
			Role:    auth.Editor, Scoped: true,
			Strict: true, Params: "sender!",
			Data: s.dismiss,
		},
	})
}

func (s *Service) list(_ context.Context, p routing.Params) (any, error) {
	silent, isComplete := s.silentFor(p.Request)
	if !isComplete {
		return routing.Result{Data: silent, Warnings: []string{"the series up cannot be read, so further targets can be silent"}}, nil
	}
	return silent, nil
}

// silentFor returns the senders and targets that a request can see.
func (s *Service) silentFor(request context.Context) (_ Silent, isComplete bool) {
	reads := scope.Of(request)
	visible := slices.DeleteFunc(s.reported(), func(r row) bool { return !r.Value.isWithin(reads) && !r.Value.isOwnedBy(request) })

	silent := Silent{Senders: []SilentSender{}}
	for _, r := range visible {
		silent.Senders = append(silent.Senders, describe(&r, request))
		silent.Targets += r.Value.Silence.Targets
	}

	targets, isComplete := s.storage.Targets()
	if !isComplete {
		return silent, false
	}
	for t := range targets.All() {
		if t.Silent && reads.Matches(t.Labels) && !slices.ContainsFunc(visible, func(r row) bool { return r.Value.counts(t) }) {
			silent.Targets++
		}
	}
	return silent, true
}

// counts reports whether a target is among those of a silent sender.
func (r *record) counts(t rules.Target) bool {
	return t.Last.Sub(r.Silence.Since).Abs() <= 2*t.Interval && isSubset(r.Labels, t.Labels)
}

func describe(r *row, request context.Context) SilentSender {
	silence := r.Value.Silence
	described := SilentSender{
		ID: strings.TrimPrefix(r.Key, keyPrefix), Labels: r.Value.Labels.Map(), Targets: silence.Targets,
		Since: silence.Since.UTC(), Until: silence.ReportedAt.Add(reportTime).UTC(), ReadOnly: !r.Value.isOwnedBy(request),
	}
	if !described.ReadOnly {
		described.Credential = r.Value.Credential
		described.Team = r.Value.Team
	}
	return described
}

// isWithin reports whether a scope has all targets of the sender.
func (r *record) isWithin(s *scope.Scope) bool {
	known := r.Labels.Map()
	known[commonmodel.MetricNameLabel] = upMetric
	known[auth.TeamLabel] = "" // Only the results of rules have it.
	if s.Covers(known) {
		return true
	}

	written, err := scope.FromString(r.Scope)
	return err == nil && written != nil && s.Contains(written)
}

// isOwnedBy reports whether a request has no scope, or that of the sender's team and tenant.
func (r *record) isOwnedBy(request context.Context) bool {
	return scope.Of(request) == nil || auth.Of(request).Team == r.Team && r.Scope != "" && r.isWithin(auth.ScopeOf(request))
}

func (s *Service) dismiss(ctx context.Context, p routing.Params) (any, error) {
	return nil, s.dismissFor(ctx, p.Request, p.Get("sender"))
}

// dismissFor deletes the record of a silent sender. It gets a new one if it returns.
func (s *Service) dismissFor(ctx, request context.Context, id string) error {
	err := recordtable.Retry(ctx, func() error {
		r := table.Get(s.storage.Records, keyPrefix+id)
		if r.Value.Silence == nil || !r.Value.isOwnedBy(request) {
			return &query.Error{Kind: query.NotFound, Err: errNotFound}
		}
		return s.apply(ctx, []edit{{key: r.Key, rev: r.Rev}})
	})

	if errors.Is(err, model.ErrReadOnly) {
		return &query.Error{Kind: query.Unavailable, Err: err}
	}
	return err
}
