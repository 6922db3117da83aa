package serversim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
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
	scoreFile = flag.String("score-file", "", "file in which -seed saves the number of mutations that the judge has missed")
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

	scores := make([]mutationScore, *seedCount)
	cores := make(chan struct{}, runtime.GOMAXPROCS(0))
	var seeds sync.WaitGroup
	for i := range scores {
		cores <- struct{}{}
		seeds.Go(func() {
			defer func() { <-cores }()
			t.Run(fmt.Sprint("seed=", i+1), func(t *testing.T) { scores[i] = runSeed(t, i+1) })
		})
	}
	seeds.Wait()

	var total mutationScore
	for _, score := range scores {
		total.add(score)
	}
	if len(scores) >= minSeedsForMissRate {
		total.check(t, maxMissRate)
	}
}

// runSeed simulates a seed in another process. The score of a seed that fails is empty.
func runSeed(t *testing.T, seed int) mutationScore {
	file := filepath.Join(t.TempDir(), "score.json")
	runInProcess(t, "TestSimulation", fmt.Sprint("-seed=", seed), "-score-file="+file)
	if t.Failed() {
		return mutationScore{}
	}
	return loadScore(t, file)
}

// runInProcess runs a test with additional flags in another process. It keeps the server logs of a failure, because
// that may not recur. Only the first flag is needed to repeat the test.
func runInProcess(t *testing.T, test, arg string, others ...string) {
	logs, err := os.MkdirTemp("", "strandline-simulation-logs-")
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+test+"$", "-test.cpu=1",
		"-test.artifacts", "-test.outputdir="+logs, fmt.Sprint("-test.timeout=", seedTimeout), arg)
	cmd.Args = append(cmd.Args, others...)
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
	rulesFile  string
	scenes     []scene
	starts     []time.Time              // when a server has become ready or was promoted
	alerts     map[string]*alertHistory // by their labels
	builtInFor map[string]time.Duration // the "for" of each built-in alert
	stores     map[string]storedSamples // by server
}

func simulate(t *testing.T, seed uint64) {
	var h *history
	inBubble(t, func(t *testing.T, dir, logs string) { h = play(t, seed, dir, logs) })
	if h == nil {
		return
	}

	score := checkUserAlerts(t, h)
	score.check(t, maxSeedMissRate)
	if *scoreFile != "" {
		score.save(t, *scoreFile)
	}

	checkBuiltInAlerts(t, h)
	checkSLOAlerts(t, h)
	checkSamples(t, h)
}

// inBubble calls f in virtual time, with directories for the data and the logs. The former becomes the working directory.
// A process can call it only once.
func inBubble(t *testing.T, f func(t *testing.T, dir, logs string)) {
	// This starts the goroutine that updates the Date header. It never ends, so it must be outside the bubble.
	new(fasthttp.ResponseHeader).Header()

	dir := memoryDir(t)
	logs := t.ArtifactDir()
	t.Chdir(dir)
	synctest.Test(t, func(t *testing.T) { f(t, dir, logs) })
}

// play runs the deployment through the faults of a seed.
func play(t *testing.T, seed uint64, dir, logs string) *history {
	h := &history{start: time.Now()}
	h.truth = newTruth(rand.New(rand.NewPCG(seed, 1)), h.start)
	d := deploy(t, rand.New(rand.NewPCG(seed, 2)), h.truth, userRules(), dir, logs)
	defer d.shutDown()
	h.rulesFile = d.rulesFile
	d.startSenders(rand.New(rand.NewPCG(seed, 4)), h.truth)

	schedule := newSchedule(rand.New(rand.NewPCG(seed, 3)), seed)
	time.Sleep(warmUp)
	for time.Since(h.start) < simulatedTime-coolDown {
		h.scenes = append(h.scenes, d.playScene(schedule.next()))
	}
	time.Sleep(coolDown)

	h.end = time.Now()
	h.starts = d.starts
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

// clockTime formats a time like the server logs. A bubble starts at midnight.
func clockTime(t time.Time) string { return t.UTC().Format(time.TimeOnly) }

// between returns a random duration in [low, high).
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}
