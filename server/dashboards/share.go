package dashboards

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// sharePrefix starts the keys that mark dashboards as shared with all teams. See FORMAT.md.
const sharePrefix = "dashboard-shares/"

var shareTable = recordtable.JSON[struct{}](sharePrefix)

var errSharing = errors.New("only an admin without a scope can share a dashboard with all teams, or stop sharing it")

// shareKey returns the key of the record that shares a stored dashboard.
func (s *teamService) shareKey(id string) string { return sharePrefix + s.set.Prefix + id }

func (s *teamService) isShared(id string) bool {
	return shareTable.Get(s.o.Store, s.shareKey(id)).Rev != 0
}

// setShared shares a stored dashboard, or stops sharing it. It fails unless the dashboard has the revision rev, or does not
// exist if rev is 0.
func (s *teamService) setShared(ctx context.Context, id string, rev uint64, shared bool) error {
	change := model.Change{Key: s.shareKey(id), Delete: true}
	if shared {
		change, _ = shareTable.Put(s.shareKey(id), struct{}{}) // The key is in the table.
	}
	guard := model.Guard{Key: s.set.Prefix + id, Rev: rev}
	return s.o.Store.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{guard}, Changes: []model.Change{change}})
}

// requestedSharing returns the parameter shared, or nil if a request keeps the current setting.
func (s *teamService) requestedSharing(rc *fasthttp.RequestCtx, id string) (*bool, error) {
	params := routing.Params{Request: rc, RawBody: true}
	if params.Get("shared") == "" {
		return nil, nil
	}
	shared, err := params.Bool("shared")
	if err != nil {
		return nil, err
	}

	// An editor who restores a dashboard can keep what an admin has decided, but cannot change it.
	allowed := auth.ManagesAllTeams(rc) || shared && s.wasLastShared(id)
	if !allowed {
		return nil, errSharing
	}
	return &shared, nil
}

// wasLastShared reports whether a dashboard is shared or, if it was deleted, whether it was shared at that time.
func (s *teamService) wasLastShared(id string) bool {
	s.catchUp() // An admin may have stopped sharing it on another node.
	if _, exists := s.set.Get(id); exists {
		return s.isShared(id)
	}

	versions, err := s.set.Versions(id)
	return err == nil && len(versions) > 0 && versions[0].Shared
}

// saveAndShare is save, and also shares the dashboard or stops sharing it unless shared is nil.
func (s *teamService) saveAndShare(ctx context.Context, id, version string, text []byte, shared *bool) (string, error) {
	// A release without sharing leaves the mark when it deletes a dashboard. It must not apply to a new one.
	if version == "" && s.isShared(id) {
		if err := s.setShared(ctx, id, 0, false); err != nil && !errors.Is(err, model.ErrConflict) {
			return "", err
		}
	}
	version, err := s.save(ctx, id, version, text)
	if err != nil || shared == nil || *shared == s.isShared(id) {
		return version, err
	}
	rev, err := revision(version)
	if err != nil {
		return "", err
	}
	err = s.setShared(ctx, id, rev, *shared)
	if errors.Is(err, model.ErrConflict) {
		return "", ErrChanged
	}
	return version, err
}

// readableByAll returns the service in which any client can read the dashboard of a request for another team, or nil. That is
// the case for a shared dashboard, a built-in one and a file.
func (s *Service) readableByAll(rc *fasthttp.RequestCtx) *teamService {
	id := routing.PathValue(rc)
	if owner := s.ofTeam(string(rc.QueryArgs().Peek("team"))); owner.isShared(id) {
		return owner
	}
	if _, err := s.withoutStored().find(id); err == nil {
		return s.withoutStored()
	}
	return nil
}

// ofOtherTeams returns the stored dashboards of other teams that a request can open: all of them for an admin without a
// scope, and otherwise the shared ones.
func (s *teamService) ofOtherTeams(request context.Context) (list []entry) {
	isAdmin := auth.ManagesAllTeams(request)
	keyPrefix := teamPrefix + prefix
	if !isAdmin {
		keyPrefix = sharePrefix + keyPrefix
	}

	for _, other := range s.otherTeams(keyPrefix) {
		for _, e := range other.stored() {
			if isAdmin || e.Shared {
				list = append(list, e)
			}
		}
	}
	return list
}

// otherTeams returns the services of the other teams whose name follows keyPrefix in the key of a record. The clients
// without a team count as one of them.
func (s *teamService) otherTeams(keyPrefix string) (others []*teamService) {
	teams := []string{""}
	for _, r := range s.o.Store.Records(keyPrefix) {
		escaped, _, _ := strings.Cut(strings.TrimPrefix(r.Key, keyPrefix), "/")
		if team, err := url.PathUnescape(escaped); err == nil {
			teams = append(teams, team)
		}
	}
	slices.Sort(teams)

	for _, team := range slices.Compact(teams) {
		if other := s.ofTeam(team); other.set.Prefix != s.set.Prefix {
			others = append(others, other)
		}
	}
	return others
}
