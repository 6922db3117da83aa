package e2e

import (
	"os"
	"path/filepath"
	"strings"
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
	rules, err := os.ReadFile(d.rules)
	require.NoError(t, err)
	write(t, d.rules, strings.Replace(string(rules), "age_seconds > 300", "age_seconds > 70", 1))
	defer newStoreDrill(t, d, keepBackups).unmount(t)()
	time.Sleep(threshold)
	d.fires(t, "UploadsFail")
}

func unmountTier(t *testing.T, d *drill) {
	const tier = "--object-store-tier-after=60d"
	x := newStoreDrill(t, d)
	fill(t, x.server.base, newLedger(), time.Now().AddDate(0, 0, -100).UnixMilli(), 5)
	mount := x.unmount(t)
	x.restart(t, tier, x.url())
	d.fires(t, "UploadsFail")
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
