package app

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/engine"
)

// newRestoredPair returns a pair whose first side is stopped, and restored from a backup that lacks the series "newer".
func newRestoredPair(t *testing.T) *standbyPair {
	backups := t.TempDir()
	restored := t.TempDir()
	p := newStandbyPair(t)
	p.first.flags["backup-dir"] = backups
	b := p.second.start()
	a := p.first.start()
	a.awaitCopy(b)
	a.write("older 1")
	a.must(http.StatusOK, "POST", "/api/v1/admin/backup?name=monday", "")
	a.write("newer 1")
	a.awaitDeletions(b)
	b.await(standby.StatusPath, `"lagSeconds"`)
	require.NoError(t, a.stop())

	_, err := engine.Restore(t.Context(), nil, filepath.Join(backups, "monday"), restored)
	require.NoError(t, err)
	a.flags["data"] = restored
	return p
}

func (s *standbySide) requireReadOnly() {
	s.t.Helper()
	s.must(http.StatusServiceUnavailable, "GET", "/-/primary", "")
	s.must(http.StatusServiceUnavailable, "POST", "/api/v1/import", "rejected 1\n")
}

// replaceWithEmpty restarts a side with an empty data directory, and waits until it is the standby of another.
func (s *standbySide) replaceWithEmpty(primary *standbySide) {
	s.t.Helper()
	require.NoError(s.t, s.stop())
	s.flags["data"] = filepath.Join(s.flags["data"], "empty")
	primary.awaitCopy(s.start())
	for _, side := range []*standbySide{s, primary} {
		side.await(standby.StatusPath, `"problems":[]`)
	}
}

//tier:long
func TestRestoredPrimaryYieldsToNewerStandby(t *testing.T) {
	t.Parallel()
	p := newRestoredPair(t)
	a := p.first.start()
	b := p.second
	a.requireReadOnly()
	a.await(standby.StatusPath, "neither side accepts writes; run `strandline promote` on the other side")
	b.await(standby.StatusPath, "neither side accepts writes; run `strandline promote` on this side")
	require.Contains(t, a.must(http.StatusConflict, "POST", standby.PromotePath, ""), "--force")

	require.NoError(t, a.stop())
	p.partition(true)
	a.start()
	require.Contains(t, a.must(http.StatusServiceUnavailable, "POST", "/api/v1/import", "rejected 1\n"), "as after a restore")
	p.partition(false)

	b.must(http.StatusOK, "POST", standby.PromotePath, "")
	a.await(standby.StatusPath, "restart this side with an empty data directory")
	b.await(standby.StatusPath, "restart the other side with an empty data directory")
	a.replaceWithEmpty(b)
	require.Len(t, a.export(`{__name__=~"older|newer|rejected"}`), 2)
}

//tier:long
func TestRestoredPrimaryIsKeptAfterForcedPromotion(t *testing.T) {
	t.Parallel()
	p := newRestoredPair(t)
	p.partition(true)
	a := p.first.start()
	b := p.second
	a.must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
	a.write("accepted 1")

	p.partition(false)
	a.await(standby.StatusPath, "restart the other side with an empty data directory")
	b.await(standby.StatusPath, "restart this side with an empty data directory")
	a.await("/-/primary", "ready\n")

	// Each later promotion stops the other side.
	for _, sides := range [][2]*standbySide{{b, a}, {a, b}} {
		sides[0].must(http.StatusOK, "POST", standby.PromotePath+"?force=true", "")
		sides[1].await(standby.StatusPath, "restart this side with an empty data directory")
		sides[1].requireReadOnly()
	}

	b.replaceWithEmpty(a)
	require.Len(t, b.export(`{__name__=~"older|accepted"}`), 2)
	require.Empty(t, b.export("newer"))
}
