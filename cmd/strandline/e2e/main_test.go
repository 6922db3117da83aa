package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/bench/peers"
)

// program is the program under test, set once by TestMain before any test runs.
var program string

// raceExit is the exit code of a program that the race detector has ended.
const raceExit = 66

// TestMain builds the binary. Its tier is that of every test without its own.
//
//tier:faults
func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "strandline-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := 1
	if err := prepare(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	} else {
		code = m.Run()
		browser.stop()
	}
	if err := os.RemoveAll(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// prepare sets what all tests share, so that none has to while others run.
func prepare(dir string) (err error) {
	if program, err = theProgram(dir); err != nil {
		return err
	}
	browser.dir = dir
	transport := http.DefaultTransport.(*http.Transport)
	transport.DialContext = peers.Dial
	// The wrapper hides CloseIdleConnections. Each httptest.Server calls that at its end, which can
	// break another test's request.
	http.DefaultTransport = struct{ http.RoundTripper }{transport}
	return errors.Join(
		os.Setenv("XDG_CACHE_HOME", filepath.Join(dir, "cache")),                  // where imports note how far they are
		os.Setenv("GODEBUG", "memprofilerate=0"),                                  // heap needs only the totals, and formatting the samples takes seconds
		os.Setenv("GORACE", fmt.Sprintf("halt_on_error=1 exitcode=%d", raceExit)), // this process has read it before
	)
}

// theProgram builds the binary, with the race detector if the tests have it. The tag gives it
// failpoints, and lets it share all compiled packages with the other tests.
func theProgram(dir string) (string, error) {
	if given := os.Getenv("STRANDLINE_BINARY"); given != "" {
		return filepath.Abs(given)
	}
	out := filepath.Join(dir, "strandline")
	args := []string{"build", "-o", out, "-tags", "invariants", "-buildvcs=false", "-ldflags=-w", fmt.Sprint("-race=", race), ".."}
	if text, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the binary: %w\n%s", err, text)
	}
	return out, nil
}

// run runs the program to its end, and returns its output without the notes about waiting.
func run(t *testing.T, args ...string) (string, error) {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if raced(err, out) {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return waitingNote.ReplaceAllString(string(out), ""), err
}

// waitingNote matches the lines that a command prints only if its server is slow, as on a busy machine.
var waitingNote = regexp.MustCompile(`(?m)^note: waiting for .*\n`)

// raced reports whether a program has a data race, by how it ended and by what it wrote: it
// may have been killed amid its report.
func raced(err error, wrote []byte) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == raceExit || bytes.Contains(wrote, []byte("WARNING: DATA RACE"))
}

// need returns the path of a program, or leaves the test out; with CI=true a missing program is a
// failure.
func need(t *testing.T, how string, find func() (string, error)) string {
	t.Helper()
	path, err := find()
	if err == nil {
		return path
	}
	if os.Getenv("CI") == "true" {
		t.Fatalf("%v; %s", err, how)
	}
	t.Skipf("%v; %s", err, how)
	return ""
}

func needStrace(t *testing.T) string {
	return need(t, "apt-get install strace, and permit ptrace", func() (string, error) {
		return "strace", command("strace", "-o", os.DevNull, "-e", "trace=none", "true")
	})
}

func needNodeExporter(t *testing.T) string {
	return need(t, "apt-get install prometheus-node-exporter", func() (string, error) {
		return exec.LookPath("prometheus-node-exporter")
	})
}

// needPrometheus wants 3.16: older ones give range selectors another meaning.
func needPrometheus(t *testing.T) string {
	return need(t, "make setup", func() (string, error) {
		cached, err := filepath.Abs("../../../.cache/bin/prometheus")
		if err != nil {
			return "", err
		}
		for _, c := range []string{os.Getenv("STRANDLINE_PROMETHEUS"), cached, "prometheus"} {
			path, err := exec.LookPath(c)
			if err != nil {
				continue
			}
			// `go install` leaves the version empty in the banner, so ask the module data of the file as
			// well.
			banner, _ := exec.Command(path, "--version").CombinedOutput()
			module, _ := exec.Command("go", "version", "-m", path).CombinedOutput()
			if strings.Contains(string(banner), "version 3.16.") || strings.Contains(string(module), "github.com/prometheus/prometheus\tv0.316.") {
				return path, nil
			}
		}
		return "", errors.New("no Prometheus 3.16")
	})
}
