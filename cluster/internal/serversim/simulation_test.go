package serversim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

var (
	seedCount = flag.Uint64("seeds", 1, "number of seeds that TestSimulation runs, starting at 1")
	onlySeed  = flag.Uint64("seed", 0, "run only this seed, in this process")
)

const (
	// simulatedTime is the minimum duration of a simulation.
	simulatedTime = time.Hour
	// seedTimeout ends a process with a dump of its goroutines. Virtual time stops while a goroutine waits for a mutex.
	seedTimeout = 15 * time.Minute
)

// TestSimulation runs each seed in its own process, because libraries keep timers in process-wide pools, and a timer
// cannot be used in two bubbles.
//
//tier:simulation
func TestSimulation(t *testing.T) {
	if *onlySeed != 0 {
		simulate(t, *onlySeed)
		return
	}
	cores := make(chan struct{}, runtime.GOMAXPROCS(0))
	var seeds sync.WaitGroup
	for seed := uint64(1); seed <= *seedCount; seed++ {
		cores <- struct{}{}
		seeds.Go(func() {
			defer func() { <-cores }()
			t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runInProcess(t, "TestSimulation", fmt.Sprint("-seed=", seed)) })
		})
	}
	seeds.Wait()
}

// runInProcess runs a test with an additional flag in another process. It keeps the server logs of a failure, because
// that may not recur.
func runInProcess(t *testing.T, test, arg string) {
	logs, err := os.MkdirTemp("", "strandline-simulation-logs-")
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-test.cpu=1",
		"-test.artifacts", "-test.outputdir="+logs, fmt.Sprint("-test.timeout=", seedTimeout), arg)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s\nThe server logs are in %s. To repeat this test, run:\n\n"+
			"\tgo test -tags invariants ./cluster/internal/serversim -run %s -cpu 1 -v -artifacts %s", err, out, logs, test, arg)
		return
	}
	require.NoError(t, os.RemoveAll(logs))
}

// history is the record of a simulation.
type history struct {
	start, end time.Time
	truth      *truth
	scenes     []scene
	alerts     map[string]*alertHistory // by their labels
	builtInFor map[string]time.Duration // the "for" of each built-in alert
	stores     map[string]storedSamples // by server
}

func simulate(t *testing.T, seed uint64) {
	var h *history
	dir := inBubble(t, func(t *testing.T, dir, logs string) { h = play(t, seed, dir, logs) })
	if h == nil {
		return
	}
	checkUserAlerts(t, h, rulesFile(dir))
	checkBuiltInAlerts(t, h)
	checkSamples(t, h)
}

// inBubble calls f in virtual time, with directories for the data and the logs. It returns the former.
// A process can call it only once.
func inBubble(t *testing.T, f func(t *testing.T, dir, logs string)) string {
	// This starts the goroutine that updates the Date header. It never ends, so it must be outside the bubble.
	new(fasthttp.ResponseHeader).Header()

	dir := memoryDir(t)
	logs := t.ArtifactDir()
	synctest.Test(t, func(t *testing.T) { f(t, dir, logs) })
	return dir
}

// play runs the deployment through the faults of a seed.
func play(t *testing.T, seed uint64, dir, logs string) *history {
	h := &history{start: time.Now()}
	h.truth = newTruth(rand.New(rand.NewPCG(seed, 1)), h.start)
	d := deploy(t, rand.New(rand.NewPCG(seed, 2)), h.truth, dir, logs)
	defer d.shutDown()

	schedule := newSchedule(rand.New(rand.NewPCG(seed, 3)), seed)
	time.Sleep(warmUp)
	for time.Since(h.start) < simulatedTime-coolDown {
		h.scenes = append(h.scenes, d.playScene(schedule.next()))
	}
	time.Sleep(coolDown)

	h.end = time.Now()
	h.alerts = d.alertmanager.history()
	h.builtInFor = d.readBuiltInFor()
	h.stores = d.readSamples(h.start, h.end)
	return h
}

// memoryDir returns a temporary directory. It is in memory if possible, because fsync would take most of the real time.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "strandline-simulation-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return dir
}

// period is a half-open time range.
type period struct{ from, to time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && t.Before(p.to) }

func (p period) overlaps(other period) bool {
	return p.from.Before(other.to) && other.from.Before(p.to)
}

func (p period) String() string { return clockTime(p.from) + "-" + clockTime(p.to) }

// clockTime formats a time like the server logs. A bubble starts at midnight.
func clockTime(t time.Time) string { return t.UTC().Format(time.TimeOnly) }

// between returns a random duration in [low, high).
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}
