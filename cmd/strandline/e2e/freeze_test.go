package e2e

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

var freezeBinary = flag.String("freeze", "", "binary of a release, named after its commit, whose data TestFreeze writes to "+frozenDir)

// TestFreeze is the generator of the frozen data. It runs only the binary of the release, and takes about five minutes,
// because it waits for background jobs.
func TestFreeze(t *testing.T) {
	if *freezeBinary == "" {
		t.Skip("make freeze runs this test")
	}
	commit := filepath.Base(*freezeBinary)
	releases := publishedReleases(t)
	i := slices.IndexFunc(releases, func(r publishedRelease) bool {
		return strings.HasPrefix(r.commit, commit) || strings.HasPrefix(commit, r.commit)
	})
	require.NotEqual(t, -1, i, "add commit %s to the table of versions in upgrading.md", commit)

	z := &freezer{releases: releases[:i+1], staging: t.TempDir(), made: time.Now().UTC().Truncate(time.Minute)}
	z.mu.set = frozenSet{Version: releases[i].version, MaxLevel: releases[i].maxLevel, Command: "make freeze RELEASE=" + commit,
		Made: z.made, Stores: map[string]frozenStore{}, Checks: map[string]frozenCheck{}}
	t.Run("scenarios", func(t *testing.T) {
		for _, scenario := range freezeScenarios() {
			if !z.since(scenario.since) || scenario.only && z.mu.set.Version != scenario.since {
				continue
			}
			t.Run(scenario.name, func(t *testing.T) {
				t.Parallel()
				scenario.run(&freezeRun{freezer: z, t: t, name: scenario.name, dir: t.TempDir(), ledger: newFrozenLedger()})
			})
		}
	})
	if !t.Failed() {
		z.mu.set.write(t, z.staging)
	}
}

// freezer is shared by the scenarios, which run concurrently.
type freezer struct {
	releases []publishedRelease // up to the one that is frozen, oldest first
	staging  string             // the contents of the archive
	made     time.Time

	mu struct {
		sync.Mutex
		set frozenSet
	}
}

// since reports whether the release is a version, or a later one.
func (z *freezer) since(version string) bool {
	return slices.ContainsFunc(z.releases, func(r publishedRelease) bool { return r.version == version })
}

// freezeRun is the state of one scenario.
type freezeRun struct {
	*freezer
	t      *testing.T
	name   string
	dir    string // has the subdirectories that a store of its kind has
	s      *strandline
	config string
	ledger *frozenLedger
	checks []string // that the data must pass from now on
}

func (r *freezeRun) path(name string) string { return filepath.Join(r.dir, name) }

// snapshot returns a copy whose expectations do not follow later writes.
func (r *freezeRun) snapshot() *freezeRun {
	c := *r
	c.ledger = r.ledger.clone()
	c.checks = slices.Clone(r.checks)
	return &c
}

// serve starts the release on a subdirectory.
func (r *freezeRun) serve(dir, addr string, flags ...string) {
	r.t.Helper()
	args := serveArgs(addr, r.path(dir), "--shards=2", "--min-free-bytes=0")
	if r.config != "" {
		write(r.t, r.path("config.yml"), r.config)
		args = append(args, "--config", r.path("config.yml"))
	}
	r.s = &strandline{child: start(r.t, *freezeBinary, append(args, flags...)...), base: "http://" + addr}
	awaitReady(r.t, r.s.child, r.s.base+"/-/ready")
}

func (r *freezeRun) command(args ...string) {
	r.t.Helper()
	out, err := exec.Command(*freezeBinary, args...).CombinedOutput()
	require.NoError(r.t, err, "%v: %s", args, out)
}

// send requires a successful response, and returns its body.
func (r *freezeRun) send(method, path, contentType, body string) (text string) {
	r.t.Helper()
	await(r.t, method+" "+path, func() error {
		req, err := http.NewRequestWithContext(r.t.Context(), method, r.s.base+path, strings.NewReader(body))
		require.NoError(r.t, err)
		req.Header.Set("Content-Type", contentType)
		if contentType == v1 || contentType == v2 {
			req.Header.Set("Content-Encoding", "snappy")
		}
		res, err := http.DefaultClient.Do(req)
		require.NoError(r.t, err)
		defer res.Body.Close()
		response, err := io.ReadAll(res.Body)
		require.NoError(r.t, err)

		text = string(response)
		if res.StatusCode == http.StatusServiceUnavailable {
			return errors.New(text)
		}
		require.Equal(r.t, 2, res.StatusCode/100, "%s %s: %s %s", method, path, res.Status, text)
		return nil
	})
	return text
}

func (r *freezeRun) write(series ...prompb.TimeSeries) {
	r.t.Helper()
	r.writeRequest(&prompb.WriteRequest{Timeseries: series})
}

func (r *freezeRun) writeRequest(request *prompb.WriteRequest) {
	r.t.Helper()
	raw, err := request.Marshal()
	require.NoError(r.t, err)
	r.send(http.MethodPost, "/api/v1/write", v1, string(snappy.Encode(nil, raw)))
	r.ledger.add(request)
}

func (r *freezeRun) delete(metric string, from, to time.Time) {
	r.t.Helper()
	r.command("delete", "--server", r.s.base, "--match", metric, "--start", from.Format(time.RFC3339), "--end", to.Format(time.RFC3339), "--yes")
	r.ledger.remove(metric+"{", from.UnixMilli(), to.UnixMilli())
}

// addCheck adds a check without running it. Only a request that not every release supports needs that.
func (r *freezeRun) addCheck(name string, c frozenCheck) {
	name = r.name + "/" + name
	r.checks = append(r.checks, name)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.set.Checks[name] = c
}

// expect adds a check that the response to a request contains what the scenario has written. The release must pass it.
func (r *freezeRun) expect(name, path string, parts ...string) {
	r.t.Helper()
	c := frozenCheck{Source: "ledger", Path: path, Contains: parts}
	await(r.t, name, func() error { return c.verify(r.t, r.s) })
	r.addCheck(name, c)
}

// expectValue is expect for a query whose result is a number without labels.
func (r *freezeRun) expectValue(name, expr string, at time.Time, want int64) {
	r.t.Helper()
	r.expect(name, "/api/v1/query?"+form("query", expr, "time", seconds(at)), fmt.Sprintf(`,"%d"]`, want))
}

// record adds a check that a result stays as the release returns it now.
func (r *freezeRun) record(name, token, path string) {
	r.t.Helper()
	result := frozenResult(r.t, rulerClient{t: r.t, s: r.s, token: token}.send(http.StatusOK, http.MethodGet, path, ""))
	require.NotEmpty(r.t, result, path)
	r.addCheck(name, frozenCheck{Source: "release", Token: token, Path: path, Result: result})
}

// awaitLedger waits until the release returns the ledger, so that a later difference is not a mistake of the generator.
func (r *freezeRun) awaitLedger(s *strandline) {
	r.t.Helper()
	awaitFrozenLedger(r.t, s, r.ledger, r.made)
}

// awaitFiles waits until a file matches a pattern, and meets a condition if there is one.
func (r *freezeRun) awaitFiles(pattern string, condition func(name string) bool) {
	r.t.Helper()
	awaitMaintenance(r.t, pattern, func() bool {
		names, err := filepath.Glob(r.path(pattern))
		require.NoError(r.t, err)
		return len(names) > 0 && (condition == nil || slices.ContainsFunc(names, condition))
	})
}

// awaitUpload waits for an object of the continuous backup that is uploaded from now on.
func (r *freezeRun) awaitUpload(kind string) {
	r.t.Helper()
	now := time.Now().UnixMilli()
	r.awaitFiles("bucket/*/"+kind+"/*-*-*", func(name string) bool {
		uploaded, err := strconv.ParseInt(strings.Split(filepath.Base(name), "-")[1], 10, 64)
		return err == nil && uploaded > now
	})
}

// freeze adds a store with those of the subdirectories that exist, and with the current ledger, configuration and checks.
// No server may be running on them.
func (r *freezeRun) freeze(name, kind string, subdirectories ...string) {
	r.t.Helper()
	store := filepath.Join(r.staging, name)
	require.NoError(r.t, os.Mkdir(store, 0o700))
	for _, sub := range subdirectories {
		if _, err := os.Stat(r.path(sub)); !errors.Is(err, fs.ErrNotExist) {
			require.NoError(r.t, os.CopyFS(filepath.Join(store, sub), os.DirFS(r.path(sub))))
		}
	}
	ledger, err := json.Marshal(r.ledger)
	require.NoError(r.t, err)
	write(r.t, filepath.Join(store, "ledger.json"), string(ledger))

	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.set.Stores[name] = frozenStore{Kind: kind, Config: r.config, Checks: slices.Clone(r.checks)}
}
