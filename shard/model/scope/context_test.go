package scope_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestContexts(t *testing.T) {
	parse := func(selector string) *scope.Scope {
		s, err := scope.Parse([]string{selector})
		require.NoError(t, err)
		return s
	}
	none := t.Context()
	all := scope.Unrestricted(none)
	shop := scope.With(none, parse(`{team="shop"}`))
	prod := scope.With(all, parse(`{env="prod"}`))

	const missing = "missing"
	for name, c := range map[string]struct {
		ctx  context.Context
		want string
	}{
		"plain":                        {none, missing},
		"unrestricted":                 {all, ""},
		"Unrestricted does not widen":  {scope.Unrestricted(shop), `{team="shop"}`},
		"With does not add a scope":    {scope.With(none, scope.Of(none)), missing},
		"Inherit does not add a scope": {scope.Inherit(none, none), missing},
		"inherited unrestricted":       {scope.Inherit(none, all), ""},
		"inherited scope":              {scope.Inherit(all, shop), `{team="shop"}`},
		"Inherit does not widen":       {scope.Inherit(shop, all), `{team="shop"}`},
		"Inherit narrows":              {scope.Inherit(shop, prod), `{env="prod"} and {team="shop"}`},
	} {
		if c.want == missing {
			require.ErrorIs(t, scope.Check(c.ctx), scope.ErrMissing, name)
			continue
		}
		require.NoError(t, scope.Check(c.ctx), name)
		require.Equal(t, c.want, scope.Of(c.ctx).String(), name)
	}
}
