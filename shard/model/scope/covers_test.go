package scope_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestCovers(t *testing.T) {
	for _, c := range []struct {
		scope string
		known map[string]string
		want  bool
	}{
		{``, nil, true},
		{`{a=~"x.*"}`, map[string]string{"a": "x1", "b": "y"}, true},
		{`{a=~"x.*"}`, map[string]string{"a": "y"}, false},
		{`{a="x",b="y"}`, map[string]string{"a": "x"}, false},
		{`{a!="x"}`, map[string]string{"b": "y"}, false},
		{`{a!="x"}`, map[string]string{"a": ""}, true},
		{`({a="x"} or {b="y"})`, map[string]string{"b": "y"}, true},
		{`{a="x"} and {b="y"}`, map[string]string{"b": "y"}, false},
	} {
		s, err := scope.FromString(c.scope)
		require.NoError(t, err)
		require.Equal(t, c.want, s.Covers(c.known), "%s, %v", c.scope, c.known)
	}
}
