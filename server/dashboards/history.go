package dashboards

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/versioned"
)

const historyPath = "/api/v1/dashboard_versions"

// pastVersion is a version of a stored dashboard that was replaced or deleted.
type pastVersion struct {
	versioned.Entry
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
		list[i].Entry = e
	}
	return list, err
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
	return []pastVersion{{e, d}}, err
}

// handleHistory serves historyPath.
func (s *teamService) handleHistory(rc *fasthttp.RequestCtx) {
	id, version := string(rc.QueryArgs().Peek("dashboard")), string(rc.QueryArgs().Peek("version"))
	var data any
	var list []pastVersion
	var err error
	switch {
	case rc.IsOptions():
		rc.SetStatusCode(fasthttp.StatusNoContent)
		return
	case rc.IsDelete() && version != "":
		err = &query.Error{Kind: query.BadData, Err: fmt.Errorf("single versions cannot be deleted: omit version to delete all earlier versions of %.64q", id)}
	case rc.IsDelete() && !validID(id):
		err = ErrBadID
	case rc.IsDelete():
		ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
		defer cancel()
		data, err = changeResponse{ID: id}, s.set.DeleteHistory(ctx, id)
	case !rc.IsGet():
		api.NotAllowed(rc, "GET, DELETE, OPTIONS")
		return
	case version == "":
		list, err = s.versions(id)
		data = historyResponse{list}
	default:
		list, err = s.readVersion(id, version)
		data = historyResponse{list}
	}
	if errors.Is(err, versioned.ErrNoVersion) {
		err = errNoVersion
	}
	if err != nil {
		api.Fail(rc, kind(err))
		return
	}
	succeed(rc, data, nil)
}
