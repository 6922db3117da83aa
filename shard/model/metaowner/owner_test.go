package metaowner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzCut(f *testing.F) {
	f.Add("m", "shop", "")
	f.Add("m (owner bank/)", "a/b) (owner c", "%ü\xff")
	f.Add("m (owner %62ank/)", "", "a")
	f.Add("m (owner /)", "shop", "a")

	f.Fuzz(func(t *testing.T, name, team, tenant string) {
		metric, owner := Cut(name)
		require.Equal(t, name, metric+owner.Suffix())

		if want := (Owner{team, tenant}); !want.IsShared() {
			metric, owner = Cut(name + want.Suffix())
			require.Equal(t, name, metric)
			require.Equal(t, want, owner)
		}
	})
}
