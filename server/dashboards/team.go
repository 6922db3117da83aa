package dashboards

import (
	"net/url"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
)

// teamService is a Service with the stored dashboards of one team. Each team has its own IDs, history and
// limits. Files and built-in dashboards are shared.
type teamService struct {
	*Service
	prefix, historyPrefix string // of the keys of its records
}

// forRequest returns the service for the team of a request. If it returns nil, it has rejected the request.
func (s *Service) forRequest(rc *fasthttp.RequestCtx) *teamService {
	team, canOwn := auth.TeamOf(rc)
	if args := rc.QueryArgs(); args.Has("team") && string(args.Peek("team")) != team {
		if !auth.ManagesAllTeams(rc) {
			httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", "the team parameter requires the admin role and no scope")
			return nil
		}
		team = string(args.Peek("team"))
	}
	switch {
	case !canOwn && (rc.IsPut() || rc.IsDelete()):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", auth.ErrNoTeam.Error())
		return nil
	case canOwn && team == "":
		return &teamService{s, prefix, historyPrefix}
	}
	// Releases without teams do not list these keys. A request that cannot own dashboards gets the
	// prefix of the empty name, which has no records.
	name := url.PathEscape(team) + "/"
	return &teamService{s, "team-" + prefix + name, "team-" + historyPrefix + name}
}
