package dashboards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/versioned"
)

// pastVersion is a version of a stored dashboard that was replaced or deleted.
type pastVersion struct {
	versioned.Entry
	Team      string     `json:"team,omitempty"`      // that has stored it
	Dashboard *Dashboard `json:"dashboard,omitempty"` // only if this version was requested
}

type historyResponse struct {
	Versions []pastVersion `json:"versions"` // newest first
}

// versions is versioned.Set.Versions.
func (s *teamService) versions(id string) ([]pastVersion, error) {
	entries, err := s.set.Versions(id)
	list := make([]pastVersion, len(entries))
	for i, e := range entries {
		list[i] = pastVersion{Entry: e, Team: s.team}
	}
	return list, err
}

// deletedOfAllTeams returns the last version of the deleted dashboards of every team, newest first.
func (s *teamService) deletedOfAllTeams() ([]pastVersion, error) {
	all := []pastVersion{}
	for _, team := range append(s.otherTeams(teamPrefix+historyPrefix), s) {
		list, err := team.versions("")
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}

	slices.SortStableFunc(all, func(a, b pastVersion) int { return cmp.Compare(b.Replaced, a.Replaced) })
	return all, nil
}

// readVersion returns a list of one earlier version, with its dashboard.
func (s *teamService) readVersion(id, version string) ([]pastVersion, error) {
	e, packed, err := s.set.ReadVersion(id, version)
	if err != nil {
		return nil, err
	}
	text, err := versioned.Unpack(packed)
	if err != nil {
		return nil, err
	}
	d, err := Parse("", text)
	return []pastVersion{{Entry: e, Team: s.team, Dashboard: d}}, err
}

// serveHistory lists earlier versions, or returns the one that the parameter version selects.
func (s *teamService) serveHistory(rc *fasthttp.RequestCtx) error {
	id := string(rc.QueryArgs().Peek("dashboard"))
	version := string(rc.QueryArgs().Peek("version"))
	allTeams, err := routing.Params{Request: rc}.Bool("all_teams")
	if err != nil {
		return err
	}

	var list []pastVersion
	switch {
	case version != "":
		list, err = s.readVersion(id, version)
	case id == "" && allTeams && auth.ManagesAllTeams(rc):
		list, err = s.deletedOfAllTeams()
	default:
		list, err = s.versions(id)
	}
	if err != nil {
		return historyError(err)
	}
	succeed(rc, historyResponse{list}, nil)
	return nil
}

func (s *teamService) serveDeleteHistory(rc *fasthttp.RequestCtx) error {
	id := string(rc.QueryArgs().Peek("dashboard"))
	if len(rc.QueryArgs().Peek("version")) > 0 {
		return routing.BadData(fmt.Errorf("single versions cannot be deleted: omit version to delete all earlier versions of %.64q", id))
	}
	if !validID(id) {
		return ErrBadID
	}
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	if err := s.set.DeleteHistory(ctx, id); err != nil {
		return historyError(err)
	}
	succeed(rc, changeResponse{ID: id}, nil)
	return nil
}

func historyError(err error) error {
	if errors.Is(err, versioned.ErrNoVersion) {
		return errNoVersion
	}
	return err
}
