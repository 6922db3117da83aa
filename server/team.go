package server

import (
	"bytes"
	"net/url"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/routing"
)

const (
	// headerTeam selects one of the caller's teams. Its value is percent-encoded.
	headerTeam = "X-Strandline-Team"
	// paramTeam replaces headerTeam for live queries, because browsers cannot set their headers.
	paramTeam = "team"
)

// chooseTeam returns the caller as a member of the team that a request selects, if any.
func (s *Server) chooseTeam(h *fasthttp.RequestHeader, r *routing.Route, id auth.Identity) (auth.Identity, error) {
	a, team := s.auth.Load(), requestedTeam(h, r)
	if a == nil || team == "" {
		return id, nil
	}
	return a.ChooseTeam(id, team)
}

// replaceTeamName replaces the name of a renamed team in the parameter team with its ID, which all handlers use.
func (s *Server) replaceTeamName(rc *fasthttp.RequestCtx) {
	args := rc.QueryArgs()
	name := string(args.Peek(paramTeam))
	if id := s.auth.Load().TeamID(name); id != name {
		args.Set(paramTeam, id)
	}
}

// requestedTeam returns the value of headerTeam or paramTeam.
func requestedTeam(h *fasthttp.RequestHeader, r *routing.Route) string {
	team := string(h.Peek(headerTeam))
	if team == "" && r.Group == groupLive {
		_, query, _ := bytes.Cut(h.RequestURI(), []byte("?"))
		var args fasthttp.Args
		args.ParseBytes(query)
		return string(args.Peek(paramTeam))
	}
	if decoded, err := url.PathUnescape(team); err == nil {
		return decoded
	}
	return team
}

// readableTeams returns the teams in which the caller can use the web UI, or nil unless there are several.
func readableTeams(a *auth.Authenticator, id auth.Identity) (teams []string) {
	if a == nil {
		return nil
	}
	if managed := a.ManagedTeams(id); managed != nil {
		return managed
	}
	for _, choice := range a.Choices(id) {
		if choice.Role.Allows(auth.Read) {
			teams = append(teams, choice.Team)
		}
	}
	if len(teams) == 1 {
		return nil
	}
	return teams
}
