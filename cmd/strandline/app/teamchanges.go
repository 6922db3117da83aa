package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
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
func prepareTeamChange(env *environment, c *wiring.Core, next *config.Config) error {
	a, err := newAuthenticator(next, env.cfg, nil, nil)
	if err != nil || a == nil { // frontend.apply rejects the removal of all credentials.
		return err
	}
	updateOwners(context.Background(), env, c)
	missing := a.MissingTeams(c.HTTP.Authenticator())
	if len(missing) == 0 {
		return nil
	}
	owning := teamsWithStoredWork(c)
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
func teamsWithStoredWork(c *wiring.Core) map[string]bool {
	owning := map[string]bool{}
	for _, g := range append(c.Rules.Catalog.Groups(), c.Rules.Catalog.InactiveGroups()...) {
		if g.Origin != nil {
			owning[g.Origin.Team] = true
		}
	}
	c.Rules.Alerts.EachQuery(func(team, _, _, _ string) { owning[team] = true })
	_ = c.Dashboards.Each(func(team, _ string, _ []byte) { owning[team] = true }) // An unreadable dashboard must not block reloads.
	return owning
}

// updateOwnersPeriodically calls updateOwners until ctx ends.
func updateOwnersPeriodically(ctx context.Context, env *environment, c *wiring.Core) {
	for clock.Sleep(ctx, c.Clock, ownerUpdateInterval) {
		updateOwners(ctx, env, c)
	}
}

// updateOwners records what the current settings mean for stored work whose record lacks that. The records are
// permanent, so a node whose teams differ from those of most nodes leaves this to the others.
func updateOwners(ctx context.Context, env *environment, c *wiring.Core) {
	a := c.HTTP.Authenticator()
	if !a.HasTeams() || c.Node.CheckWrite() != nil || !env.node.agreesOnTeams(a) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, ownerUpdateTimeout)
	defer cancel()
	err := errors.Join(c.Rules.Catalog.UpdateOwners(limited, a.UpdatedOwner), c.Rules.Alerts.UpdateOwners(limited, a.UpdatedOwner))
	if err != nil && ctx.Err() == nil && !errors.Is(err, model.ErrConflict) {
		env.log.Warn("failed to record the ownership of stored rules; will retry", "err", err)
	}
}

// isTeamRemoved reports whether the settings mark a team as removed or no longer have it. Both also suspend its rules.
func (f *frontend) isTeamRemoved(id string) bool {
	isMarked := func(t auth.Team) bool { return t.Removed && cmp.Or(t.ID, t.Name) == id }
	if slices.ContainsFunc(f.env.currentSettings().Teams, isMarked) {
		return true
	}

	_, err := f.HTTP.Authenticator().AccessOf(&auth.Owner{Author: auth.Author{Team: id}})
	return errors.Is(err, auth.ErrTeamMissing)
}
