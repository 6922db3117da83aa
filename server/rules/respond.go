package rules

import (
	"errors"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/server/rules/internal/backfill"
	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/ruler"
	"github.com/strandline-db/strandline/shard/model"
)

// Handler returns a handler that sends the result of serve in the Prometheus envelope, or its error with Fail.
func Handler[T any](serve func(*fasthttp.RequestCtx) (T, error)) fasthttp.RequestHandler {
	return func(rc *fasthttp.RequestCtx) {
		data, err := serve(rc)
		if err != nil {
			Fail(rc, err)
			return
		}
		httpjson.Write(rc, rc.Response.StatusCode(), map[string]any{"status": "success", "data": data})
	}
}

// Fail responds with an error of a Catalog or a Collection.
func Fail(rc *fasthttp.RequestCtx, err error) {
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	switch {
	case is(auth.ErrNoTeam, auth.ErrNoTeamScope, auth.ErrNarrowScope, versioned.ErrOtherTeam, document.ErrOtherTenant):
		httpjson.Error(rc, fasthttp.StatusForbidden, "forbidden", err.Error())
		return
	case is(document.ErrNotFound, ruler.ErrNoGroups, backfill.ErrNotFound, backfill.ErrNoRule, versioned.ErrNoVersion):
		err = &query.Error{Kind: query.NotFound, Err: err}
	case is(document.ErrChanged, backfill.ErrEnded):
		err = &query.Error{Kind: query.Conflict, Err: err}
	case is(model.ErrReadOnly):
		err = &query.Error{Kind: query.Unavailable, Err: err}
	}
	api.Fail(rc, err)
}
