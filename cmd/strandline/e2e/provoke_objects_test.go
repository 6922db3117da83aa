package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// storeDrill is a watched server with an object store in a directory.
type storeDrill struct {
	*drill
	server      *strandline
	data, store string
}

func newStoreDrill(t *testing.T, d *drill, args ...string) *storeDrill {
	t.Helper()
	x := &storeDrill{drill: d, data: t.TempDir(), store: filepath.Join(t.TempDir(), "store")}
	require.NoError(t, os.Mkdir(x.store, 0o700))
	x.server = d.single(t, x.data, append(args, x.url())...)
	return x
}

func (x *storeDrill) url() string { return "--object-store-url=file://" + x.store }

// restart makes the server use the store immediately instead of at its next interval.
func (x *storeDrill) restart(t *testing.T, args ...string) {
	t.Helper()
	x.server.terminate(t)
	x.server = serveAt(t, x.server.addr(), x.data, x.flags(args...)...)
}

func (x *storeDrill) unmount(t *testing.T) (mount func()) {
	require.NoError(t, os.Rename(x.store, x.store+".unmounted"))
	return func() { require.NoError(t, os.Rename(x.store+".unmounted", x.store)) }
}

const keepBackups = "--object-store-backup-keep=1d"

func unmountStore(t *testing.T, d *drill) {
	x := newStoreDrill(t, d, keepBackups)
	defer x.unmount(t)()
	x.restart(t, keepBackups, x.url())
	d.fires(t)
}

func unmountStoreForLong(t *testing.T, d *drill) {
	const threshold = 70 * time.Second // the age reaches a minute in normal operation
	d.replaceInRules(t, "> 300", "> 70")
	defer newStoreDrill(t, d, keepBackups).unmount(t)()
	time.Sleep(threshold)
	d.fires(t)
}

func unmountTier(t *testing.T, d *drill) {
	const tier = "--object-store-tier-after=60d"
	x := newStoreDrill(t, d)
	fill(t, x.server.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	mount := x.unmount(t)
	x.restart(t, tier, x.url())
	d.fires(t)
	mount()
	x.restart(t, tier, x.url())
}

func emptyStore(t *testing.T, d *drill) {
	x := newStoreDrill(t, d, keepBackups)
	d.sees(t, "strandline_backup_restorable == 1")
	x.unmount(t)
	require.NoError(t, os.Mkdir(x.store, 0o700))
	x.restart(t, keepBackups, x.url())
	d.fires(t)
	x.restart(t) // otherwise the alert resolves after a day
}

// restartCollecting restarts the server with a clock that skips to each run of the garbage collector.
func (x *storeDrill) restartCollecting(t *testing.T, failpoint string, args ...string) {
	t.Helper()
	x.server.terminate(t)
	command := []string{"STRANDLINE_FAILPOINT=" + failpoint, program, "serve", "--data", x.data, "--listen", x.server.addr(), "--retention=0", x.url()}
	x.server = &strandline{child: start(t, "env", append(command, x.flags(args...)...)...), base: x.server.base}
}

func corruptOnlyState(t *testing.T, d *drill) {
	x := newStoreDrill(t, d)
	stores, err := filepath.Glob(filepath.Join(x.store, "*", "claims"))
	require.NoError(t, err)
	state := filepath.Join(filepath.Dir(stores[0]), "state", "000", "000000000001-1-1-0123456789abcdef")
	require.NoError(t, os.MkdirAll(filepath.Dir(state), 0o700))
	write(t, state, "corrupt")
	x.restartCollecting(t, "gc-never:1")
	d.fires(t)
	require.NoError(t, os.Remove(state))
}

func deleteWholeTier(t *testing.T, d *drill) {
	const tier = "--object-store-tier-after=60d"
	x := newStoreDrill(t, d)
	admin := func(path string) {
		res, err := http.Post(x.server.base+"/api/v1/admin/"+path, "", nil)
		status, body := answered(t, res, err)
		require.Less(t, status, 300, body)
	}
	fill(t, x.server.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	x.restart(t, tier, x.url())
	d.sees(t, "strandline_object_tier_blocks == 2")
	admin("tsdb/delete_series?match[]=ledger")
	admin("tsdb/clean_tombstones")
	x.restartCollecting(t, "gc-before-delete:2", tier, "--self-scrape-interval=0")
	require.ErrorContains(t, x.server.awaitExit(t), "killed")
	x.server = serveAt(t, x.server.addr(), x.data, x.flags(tier, x.url())...)
	d.fires(t)
	out, err := exec.Command(program, "backup", "release-objects", "--yes", "--server", x.server.base).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, `^released [1-9]\d* objects`, string(out))
}
