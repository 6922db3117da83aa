package ingest

import (
	"context"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestOnlyTheOperatorImportsBeyondLimits(t *testing.T) {
	tenant := scope.New([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "tenant", "a")})
	for name, c := range map[string]struct {
		identity auth.Identity
		narrowed *scope.Scope
		query    string
		limited  bool
	}{
		"admin":         {identity: auth.Identity{Role: auth.Admin}},
		"writer":        {identity: auth.Identity{Role: auth.Write}, limited: true},
		"scoped admin":  {identity: auth.Identity{Role: auth.Admin, Scope: tenant}, limited: true},
		"tenant header": {identity: auth.Identity{Role: auth.Admin}, narrowed: tenant, limited: true},
		"extra_label":   {identity: auth.Identity{Role: auth.Admin}, query: "?extra_label=tenant=a", limited: true},
	} {
		rc := &fasthttp.RequestCtx{}
		rc.Request.SetRequestURI("/api/v1/write" + c.query)
		rc.SetUserValue(auth.IdentityKey{}, c.identity)
		rc.SetUserValue(scope.Key{}, c.narrowed)
		require.False(t, model.IsHistory(storageContext(t, rc)), "%s: a write without the header is history", name)

		rc.Request.Header.Set(model.HeaderHistory, "1")
		ctx := storageContext(t, rc)
		require.True(t, model.IsHistory(ctx), "%s: a write with the header is history", name)
		require.Equal(t, c.limited, model.IsLimitedHistory(ctx), "%s: the limits apply", name)
		require.Equal(t, importModeOf(rc), clientOfContext(ctx).importMode, "%s: a caller of Handler.Append", name)
	}
}

// contextRecorder is an Appender that stores nothing.
type contextRecorder struct{ ctx context.Context }

func (r *contextRecorder) Append(ctx context.Context, _ *model.Batch) (model.AppendResult, error) {
	r.ctx = ctx
	return model.AppendResult{}, nil
}

// storageContext returns the context with which a write of a request reaches the storage.
func storageContext(t *testing.T, rc *fasthttp.RequestCtx) context.Context {
	var storage contextRecorder
	c := clientOfRequest(rc)
	_, err := c.append(t.Context(), &storage, &model.Batch{})
	require.NoError(t, err)
	return storage.ctx
}
