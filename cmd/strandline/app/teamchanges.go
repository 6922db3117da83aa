package app

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

// This file keeps stored work intact when the teams change.

const (
	// ownerUpdateInterval is how often the owners are checked. An older node of a cluster can store one at any time.
	ownerUpdateInterval = 10 * time.Second
	// ownerUpdateTimeout limits how long a reload waits for a cluster without a quorum.
	ownerUpdateTimeout = 5 * time.Second
)

// prepareTeamChange must precede each reload. It returns an error if the next settings would orphan stored work.
func (s *services) prepareTeamChange(next *config.Config) error {
	a, err := newAuthenticator(next, s.env.cfg, nil, nil)
	if err != nil || a == nil { // frontend.apply rejects the removal of all credentials.
		return err
	}
	s.updateOwners(context.Background())
	missing := a.MissingTeams(s.HTTP.Authenticator())
	if len(missing) == 0 {
		return nil
	}
	owning := s.teamsWithStoredWork()
	var errs []error
	for _, id := range missing {
		if owning[id] {
			errs = append(errs, fmt.Errorf("team %q has stored rules, SLOs, subscriptions or dashboards, but is no longer configured; "+
				"if you renamed it, set `id: %[1]s` in its entry in teams; to remove it, list it in teams as `{name: %[1]s, removed: true}`", id))
		}
	}
	return errors.Join(errs...)
}

// teamsWithStoredWork returns the IDs of the teams that have rules, SLOs, subscriptions or dashboards.
func (s *services) teamsWithStoredWork() map[string]bool {
	owning := map[string]bool{}
	for _, g := range append(s.Rules.Catalog.Groups(), s.Rules.Catalog.InactiveGroups()...) {
		if g.Origin != nil {
			owning[g.Origin.Team] = true
		}
	}
	s.Rules.Alerts.EachQuery(func(team, _, _, _ string) { owning[team] = true })
	_ = s.Dashboards.Each(func(team, _ string, _ []byte) { owning[team] = true }) // An unreadable dashboard must not block reloads.
	return owning
}

// updateOwnersPeriodically calls updateOwners until ctx ends.
func (s *services) updateOwnersPeriodically(ctx context.Context) {
	for clock.Sleep(ctx, s.env.clock(), ownerUpdateInterval) {
		s.updateOwners(ctx)
	}
}

// updateOwners records what the current settings mean for stored work whose record lacks that. The records are
// permanent, so a node whose teams differ from those of most nodes leaves this to the others.
func (s *services) updateOwners(ctx context.Context) {
	a := s.HTTP.Authenticator()
	if !a.HasTeams() || s.standby.CheckWrite() != nil || s.store.cluster != nil && !s.agreesOnTeams(a) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, ownerUpdateTimeout)
	defer cancel()
	err := errors.Join(s.Rules.Catalog.UpdateOwners(limited, a.UpdatedOwner), s.Rules.Alerts.UpdateOwners(limited, a.UpdatedOwner))
	if err != nil && ctx.Err() == nil && !errors.Is(err, model.ErrConflict) {
		s.env.log.Warn("failed to record the ownership of stored rules; will retry", "err", err)
	}
}

// agreesOnTeams reports whether most nodes of the cluster have the same teams and scopes as this one.
func (s *services) agreesOnTeams(a *auth.Authenticator) bool {
	if !s.env.accessCompared.Load() || s.env.accessDiffers("", true) {
		return false
	}
	for key := range a.AccessSettings() {
		if s.env.accessDiffers(key, true) {
			return false
		}
	}
	return true
}
