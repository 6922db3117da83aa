package alerts

import (
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/rules"
)

// MaxAlerts is the maximum number of alerts per subscription in earlier releases.
//
// Deprecated: Subscriptions have the limits of stored rules.
const MaxAlerts = 500

// leadershipAssignment is the Assignment for Options.Leadership. If that is nil, it always grants the subscriptions.
type leadershipAssignment struct{ leadership rules.Leadership }

// Grant implements Assignment.
func (a leadershipAssignment) Grant() uint64 {
	if a.leadership == nil || a.leadership.Leads() {
		return 1
	}
	return 0
}

// Changed implements Assignment.
func (a leadershipAssignment) Changed() <-chan struct{} {
	if a.leadership == nil {
		return nil
	}
	return a.leadership.Changed()
}

// Handle serves the request and returns true if its path is one of Routes.
//
// Deprecated: Mount the routes with server.Server.MountFeatures.
func (s *Service) Handle(rc *fasthttp.RequestCtx) bool { return routing.Handle(rc, s.Routes()) }

// Schemas returns the named response types, for api.Options.Schemas.
//
// Deprecated: Each route declares its response type.
func Schemas() map[string]any { return routing.Schemas(new(Service).Routes()) }
