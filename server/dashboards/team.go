package dashboards

import (
	"fmt"
	"net/url"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// teamPrefix precedes the key prefixes of a team. Releases without teams do not list these keys.
const teamPrefix = "team-"

var (
	dashboardTable     = recordtable.Raw[[]byte](prefix)
	historyTable       = recordtable.Raw[[]byte](historyPrefix)
	teamDashboardTable = recordtable.Raw[[]byte](teamPrefix + prefix)
	teamHistoryTable   = recordtable.Raw[[]byte](teamPrefix + historyPrefix)
)

// teamService is a Service with the stored dashboards of one team. Each team has its own IDs, history and
// limits. Files and built-in dashboards are shared.
type teamService struct {
	*Service
	team string
	set  versioned.Set
}

// withSet returns the service for the tables and key prefixes in set.
func (s *Service) withSet(set versioned.Set) *teamService {
	set.Store = s.o.Store
	service := &teamService{Service: s, set: set}
	service.set.Describe = func(r *model.Record, e *versioned.Entry) {
		e.Title = fmt.Sprintf("%.200s", storedEntry(r).Title)
		e.Shared = service.isShared(e.ID)
	}
	return service
}

// teamSet returns the tables and key prefixes of a team.
func teamSet(team string) versioned.Set {
	name := url.PathEscape(team) + "/"
	return versioned.Set{
		Table:         teamDashboardTable,
		Prefix:        teamPrefix + prefix + name,
		HistoryTable:  teamHistoryTable,
		HistoryPrefix: teamPrefix + historyPrefix + name,
	}
}

// ofTeam returns the service for a team, or for the clients without a team or scope if team is empty.
func (s *Service) ofTeam(team string) *teamService {
	if team == "" {
		return s.withSet(versioned.Set{Table: dashboardTable, Prefix: prefix, HistoryTable: historyTable, HistoryPrefix: historyPrefix})
	}
	service := s.withSet(teamSet(team))
	service.team = team
	return service
}

// withoutStored returns the service for a request that cannot own dashboards. Its prefixes have no records.
func (s *Service) withoutStored() *teamService {
	return s.withSet(teamSet(""))
}

// forRequest returns the service for the team of a request. If it returns nil, it has rejected the request.
func (s *Service) forRequest(rc *fasthttp.RequestCtx) *teamService {
	team, canOwn, err := versioned.TeamOf(rc)
	switch {
	case err != nil:
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		return nil
	case canOwn:
		return s.ofTeam(team)
	case rc.IsPut() || rc.IsDelete():
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", auth.ErrNoTeam.Error())
		return nil
	}
	return s.withoutStored()
}

// forReader is forRequest for reading one dashboard, which another team may have shared.
func (s *Service) forReader(rc *fasthttp.RequestCtx) *teamService {
	s.catchUp()
	if _, canOwn, _ := versioned.TeamOf(rc); !canOwn {
		if service := s.readableByAll(rc); service != nil {
			return service
		}
	}
	return s.forRequest(rc)
}
