package dashboards

import (
	"fmt"
	"net/url"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
)

// teamService is a Service with the stored dashboards of one team. Each team has its own IDs, history and
// limits. Files and built-in dashboards are shared.
type teamService struct {
	*Service
	set versioned.Set
}

// withPrefixes returns the service for the records with the given key prefixes.
func (s *Service) withPrefixes(prefix, historyPrefix string) *teamService {
	describe := func(r *model.Record, e *versioned.Entry) { e.Title = fmt.Sprintf("%.200s", storedEntry(r).Title) }
	return &teamService{s, versioned.Set{Store: s.o.Store, Prefix: prefix, HistoryPrefix: historyPrefix, Describe: describe}}
}

// forRequest returns the service for the team of a request. If it returns nil, it has rejected the request.
func (s *Service) forRequest(rc *fasthttp.RequestCtx) *teamService {
	team, canOwn, err := versioned.TeamOf(rc)
	switch {
	case err != nil:
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		return nil
	case !canOwn && (rc.IsPut() || rc.IsDelete()):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", auth.ErrNoTeam.Error())
		return nil
	case canOwn && team == "":
		return s.withPrefixes(prefix, historyPrefix)
	}
	// Releases without teams do not list these keys. A request that cannot own dashboards gets the
	// prefix of the empty name, which has no records.
	name := url.PathEscape(team) + "/"
	return s.withPrefixes("team-"+prefix+name, "team-"+historyPrefix+name)
}
