package e2e

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// crashTwice starts a server in which every upload to the tier kills the process, until it stays up. flags must enable the tier.
func (x *tiered) crashTwice(addr, dir string, flags []string) *strandline {
	t := x.t
	startArmed := func() *strandline {
		args := slices.Concat(withFailpoint("tier-before-build", 1), []string{program, "serve", "--data", dir, "--listen", addr, "--retention=0"}, flags)
		return &strandline{child: start(t, args[0], args[1:]...), base: "http://" + addr}
	}
	for range 2 {
		awaitFailpoint(t, startArmed())
	}
	s := startArmed()
	awaitReady(t, s.child, s.base+"/-/ready")
	return s
}

func fileTierFlags(t *testing.T) []string {
	return []string{"--shards=1", "--object-store-url=file://" + t.TempDir(), "--object-store-tier-after=60d"}
}

// crashTierUploads is the fault of StrandlineJobPostponed.
func crashTierUploads(t *testing.T, d *drill) {
	x := &tiered{t: t, ledger: newLedger()}
	dir := t.TempDir()
	flags := d.flags(fileTierFlags(t)...)
	s := d.single(t, dir, "--shards=1")
	x.addWindow(s)
	s.terminate(t)
	s = x.crashTwice(s.addr(), dir, flags)
	d.fires(t, "ObjectTierFails") // The window is not uploaded.
	s.terminate(t)
	serveAt(t, s.addr(), dir, flags...)
}

func TestCrashingJobIsPostponed(t *testing.T) {
	t.Parallel()
	x := &tiered{t: t, ledger: newLedger()}
	dir := t.TempDir()
	flags := fileTierFlags(t)
	s := serve(t, dir, "--shards=1")
	x.addWindow(s)
	s.terminate(t)

	s = x.crashTwice(freeAddr(t), dir, flags)
	awaitOutput(t, s.child, "tier_upload: ")
	x.addWindow(s)
	x.check(s)
	for path, want := range map[string]string{
		"/metrics":              `strandline_jobs{kind="tier_upload",state="postponed"} 1`,
		"/api/v1/status/jobs":   `"kind":"tier_upload","shard":0,"state":"postponed"`,
		"/api/v1/notifications": "The background job tier_upload of shard 0 is postponed",
	} {
		text, err := get(t.Context(), s.base+path)
		require.NoError(t, err)
		require.Contains(t, text, want, path)
	}
	s.terminate(t)

	s = serve(t, dir, flags...)
	x.awaitMetric(s, "blocks", len(x.windows))
	x.check(s)
}
