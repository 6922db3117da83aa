package standby

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/httpjson"
)

// callActive returns the result of Service.Active on a node.
var callActive = httpjson.Call[httpjson.NoQuery, bool]{Path: "/standby/active", Timeout: time.Second}

// Calls returns the handlers for the calls of the other nodes of this side.
func (s *Service) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{
		callActive.Handle(func(context.Context, httpjson.NoQuery) (bool, error) { return s.Active(), nil }),
	}
}

// othersActive reports whether another node of this side is active. A node that fails counts as inactive.
func (s *Service) othersActive(ctx context.Context) bool {
	active, _ := callActive.OnOthers(ctx, s.o.Node, httpjson.NoQuery{})
	return slices.Contains(slices.Collect(maps.Values(active)), true)
}
