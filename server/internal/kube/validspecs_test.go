package kube

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

func TestLastValidSpec(t *testing.T) {
	const good = `{"prober":{"url":"prober:9115"},"bearerTokenSecret":{"name":"login","key":"token"},"targets":{"staticConfig":{"static":["a"]}}}`
	id := ID{kindProbe, "shop", "site"}
	file := filepath.Join(t.TempDir(), "specs.json")
	secret := map[string]string{"token": "first"}
	// restart returns the objects of a new Watcher whose store has the given spec, or none.
	restart := func(spec string, listed bool) (*Watcher, []Object) {
		s := &store{kind: kindProbe}
		s.mu.listed = listed
		if spec != "" {
			s.mu.specs = map[ID][]byte{id: []byte(spec)}
		}
		w := &Watcher{settings: &config.Kubernetes{}, stores: []*store{s}, valid: validSpecs{file: file}}
		require.NoError(t, w.valid.load())
		objects, _ := w.translate(t.Context(), &references{get: func(context.Context, ID) (map[string]string, error) { return secret, nil }})
		require.NoError(t, w.valid.save())
		return w, objects
	}
	w, first := restart(good, true)
	require.NoError(t, first[0].Err)
	w.MarkValid(first[0])
	require.NoError(t, w.valid.save())

	restart("", false)
	_, edited := restart(`{"typo":1}`, true)
	require.Error(t, edited[0].Err)
	require.True(t, edited[0].LastValid.Equal(first[0]), "an incomplete list is no evidence of a deletion")

	secret = map[string]string{"token": "second"}
	_, rotated := restart(`{"typo":1}`, true)
	require.False(t, rotated[0].Equal(edited[0]), "the last valid version follows its Secret")

	secret = nil
	_, revoked := restart(good, true)
	require.Error(t, revoked[0].Err)
	require.Nil(t, revoked[0].LastValid, "a removed credential must not stay in use")

	restart("", true)
	_, recreated := restart(`{"typo":1}`, true)
	require.Nil(t, recreated[0].LastValid)
}

func FuzzLoadValidSpecs(f *testing.F) {
	f.Add(`{"probe/a/b":{"prober":{"url":"x"}}}`)
	f.Add(`null`)
	f.Fuzz(func(t *testing.T, text string) {
		v := &validSpecs{file: filepath.Join(t.TempDir(), "specs.json")}
		require.NoError(t, os.WriteFile(v.file, []byte(text), 0o600))
		_ = v.load()
		v.set(ID{kindProbe, "a", "c"}, []byte("{}"))
		require.NoError(t, v.save())
	})
}
