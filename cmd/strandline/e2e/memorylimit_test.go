package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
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

	"github.com/fasthttp/websocket"
	"golang.org/x/sys/unix"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/cmd/strandline/app"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

const (
	containerBytes = 512 << 20
	crowdSize      = 50
	// crowdCPU is the server's CPU time after which the clients of a crowd disconnect. Unlike a
	// duration, it makes the server do the same work on a busy machine as on an idle one. With -soak,
	// it is five times as long.
	crowdCPU = 1500 * time.Millisecond
)

// TestMemoryLimit runs a server with default settings and the memory of a 512 MiB container. It sends
// each read route its heaviest ordinary requests: alone, 50 at a time, and from 50 clients that do not
// read the response. The server must stay within the limit, and must keep accepting writes, evaluating
// rules and serving another client.
//
//tier:faults,cores,soak
func TestMemoryLimit(t *testing.T) {
	if race {
		t.Skip("the race detector multiplies memory use")
	}
	rules := filepath.Join(t.TempDir(), "rules.yml")
	write(t, rules, fleetRules)
	s, now := serveInContainer(t, program, "--rule-files", rules), time.Now()
	loadFleet(t, s, now)
	t.Logf("after loading: peak %d MiB", checkPeak(t, s)>>20)
	defer inBackground(t, 300*time.Millisecond, fleetWriter(s))()
	defer inBackground(t, 200*time.Millisecond, bystander(t, s))()
	for _, r := range heavyReads(t, now) {
		t.Run(strings.TrimSpace(strings.TrimPrefix(r.route, "/api/v1")[1:]+" "+r.name), func(t *testing.T) {
			r.sendAlone(t, s)
			r.sendCrowd(t, s, true)
			r.sendCrowd(t, s, false)
		})
		select {
		case <-s.exited:
			t.Fatalf("the server exited: %v", s.err)
		default:
		}
	}
	checkRulesRan(t, s)
}

// TestMemoryLimitCoversRoutes fails for a read route that TestMemoryLimit does not request.
//
//tier:basic,soak
func TestMemoryLimitCoversRoutes(t *testing.T) {
	t.Parallel()
	reads := heavyReads(t, time.Now())
	routes, err := app.Routes()
	if err != nil {
		t.Fatal(err)
	}
	for _, route := range routes {
		covered := slices.ContainsFunc(reads, func(r heavyRead) bool { return r.route == route.Path })
		if !covered && (route.Role == auth.Read || route.Role == api.Public) {
			t.Errorf("route %s has no entry in heavyReads", route.Path)
		}
	}
}

const fleetRules = `groups:
- name: fleet
  interval: 15s
  rules:
  - {record: "instance:cpu:rate", expr: 'sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[15m]))'}
  - {alert: QueueNotEmpty, expr: 'queue_length >= 0', annotations: {summary: "{{ $labels.instance }} has {{ $value }} jobs"}}
`

// serveInContainer starts a server with the Go memory limit that it derives from containerBytes.
func serveInContainer(t *testing.T, binary string, flags ...string) *strandline {
	t.Helper()
	addr := freeAddr(t)
	cmd := exec.Command(binary, append([]string{"serve", "--data", t.TempDir(), "--listen", addr}, flags...)...)
	cmd.Env = append(os.Environ(), "GOGC=", fmt.Sprint("GOMEMLIMIT=", containerBytes/10*9))
	s := &strandline{child: startCommand(t, cmd), base: "http://" + addr}
	// A regression must kill the server and not the machine.
	if err := unix.Prlimit(cmd.Process.Pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: 8 * containerBytes, Max: 8 * containerBytes}, nil); err != nil {
		t.Fatal(err)
	}
	awaitReady(t, s.child, s.base+"/-/ready")
	return s
}

// checkPeak is takePeak, and fails the test if the peak exceeds the limit.
func checkPeak(t *testing.T, s *strandline) int64 {
	t.Helper()
	peak := takePeak(t, s)
	if peak > containerBytes {
		t.Errorf("peak memory is %d MiB, want at most %d MiB", peak>>20, containerBytes>>20)
	}
	return peak
}

// takePeak returns the peak resident memory since the previous call. It excludes mapped files, such as
// the executable, because the kernel reclaims those before it kills a process.
func takePeak(t *testing.T, s *strandline) int64 {
	t.Helper()
	peak, err := peers.PeakRSS(s.cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cmd.Process.Pid))
	_, rest, _ := bytes.Cut(status, []byte("RssFile:"))
	var mappedKiB int64
	if _, scanErr := fmt.Sscan(string(rest), &mappedKiB); err != nil || scanErr != nil {
		t.Fatal(err, scanErr)
	}
	peak -= mappedKiB << 10
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.cmd.Process.Pid), []byte("5"), 0); err != nil {
		t.Logf("failed to reset the peak, so later peaks include this one: %v", err)
	}
	return peak
}

func checkRulesRan(t *testing.T, s *strandline) {
	t.Helper()
	text, err := get(t.Context(), s.base+"/metrics")
	if err != nil {
		t.Fatal(err)
	}
	value := func(name string) string {
		_, rest, _ := strings.Cut(text, "\nstrandline_rule_"+name+"{")
		line, _, _ := strings.Cut(rest, "\n")
		return line[strings.LastIndexByte(line, ' ')+1:]
	}
	ran, failed, missed := value("evaluations_total"), value("evaluation_failures_total"), value("group_iterations_missed_total")
	if cmp.Or(ran, "0") == "0" || failed != "0" || missed != "0" {
		t.Errorf("rule evaluations: %q ran, %q failed, %q were missed", ran, failed, missed)
	}
}

// inBackground calls fn repeatedly until stop is called. An error fails the test.
func inBackground(t *testing.T, pause time.Duration, fn func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for failures := 0; ctx.Err() == nil && failures < 10; time.Sleep(pause) {
			if err := fn(ctx); err != nil && ctx.Err() == nil {
				t.Error(err)
				failures++
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}

// bystander returns a function that queries one series from another client address.
func bystander(t *testing.T, s *strandline) func(context.Context) error {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	client := &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext}}
	t.Cleanup(client.CloseIdleConnections)
	r := heavyRead{route: "/api/v1/query", params: form("query", `queue_length{instance="host-0:9100",queue="0"}`)}
	return func(ctx context.Context) error {
		status, text, err := r.send(ctx, client, s, 0, true)
		if err != nil || status != http.StatusOK {
			return fmt.Errorf("another client's query for one series: %d %s %v", status, text, err)
		}
		return nil
	}
}

// sendAlone checks the response on an otherwise idle server. It retries after 503, because the
// previous clients may still hold memory.
func (r *heavyRead) sendAlone(t *testing.T, s *strandline) {
	t.Helper()
	await(t, "alone", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
		defer cancel()
		began := time.Now()
		status, text, err := r.send(ctx, http.DefaultClient, s, 0, true)
		if status == http.StatusServiceUnavailable {
			return errors.New(text)
		}
		if err != nil || !r.allows(status) {
			t.Errorf("alone: %d %s %v", status, text, err)
		}
		t.Logf("alone: %d in %s, peak %d MiB", status, time.Since(began).Round(time.Millisecond), checkPeak(t, s)>>20)
		return nil
	})
}

func (r *heavyRead) allows(status int) bool {
	return status == cmp.Or(r.status, http.StatusOK) || r.mayExceed && status == http.StatusUnprocessableEntity
}

// sendCrowd sends the request from crowdSize clients, which stay connected until all have a response,
// or until the server has worked for crowdCPU or has become idle.
func (r *heavyRead) sendCrowd(t *testing.T, s *strandline, read bool) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	var mu sync.Mutex
	statuses := map[int]int{} // 0: no response yet
	var wg sync.WaitGroup
	for i := range crowdSize {
		wg.Go(func() {
			status, text, err := r.send(ctx, client, s, i, read)
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
			// An error after the status is allowed: the server may abort a response to reclaim its memory.
			left := status == 0 && ctx.Err() != nil
			if !left && !r.allows(status) && status != http.StatusServiceUnavailable && statuses[status] == 1 {
				t.Errorf("%d clients, reading=%t: %d %s %v", crowdSize, read, status, text, err)
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	if !read && r.large {
		awaitWork(s, nil) // the server keeps working after it has sent the status
	} else {
		awaitWork(s, done)
	}
	leave()
	<-done
	t.Logf("%d clients, reading=%t: statuses %v, peak %d MiB", crowdSize, read, statuses, checkPeak(t, s)>>20)
}

// awaitWork returns when done is closed, or when the server has used crowdCPU or is almost idle.
func awaitWork(s *strandline, done <-chan struct{}) {
	first, _ := s.CPU() // an error means that the server has exited, which the caller notices
	enough := crowdCPU
	if *soak {
		enough *= 5
	}
	const tick, ticks = 250 * time.Millisecond, 4
	for used := []time.Duration{first}; ; {
		select {
		case <-done:
			return
		case <-time.After(tick):
		}
		cpu, err := s.CPU()
		idle := len(used) >= ticks && cpu-used[len(used)-ticks] < ticks*tick/10
		if err != nil || cpu-first >= enough || idle && done == nil {
			return
		}
		used = append(used, cpu)
	}
}

// send sends the request of client number n, and returns the status and the start of the response.
// The connection stays open until ctx is canceled.
func (r *heavyRead) send(ctx context.Context, client *http.Client, s *strandline, n int, read bool) (int, string, error) {
	target, body := cmp.Or(r.path, r.route)+"?"+r.params, r.body
	if r.subscriptions > 0 {
		numbered := strings.NewReplacer("CLIENT", strconv.Itoa(n))
		target, body = numbered.Replace(target), numbered.Replace(body)
		if body != "" {
			return r.subscribe(ctx, "ws://"+s.addr()+target, body, read)
		}
	}
	isForm := r.method == http.MethodPost && body == ""
	if isForm {
		target, body = cmp.Or(r.path, r.route), r.params
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(r.method, http.MethodGet), s.base+target, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if isForm {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	req.Header.Set("Accept-Encoding", []string{"identity", "gzip"}[n%2])
	res, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	context.AfterFunc(ctx, func() { _ = res.Body.Close() })
	if !read {
		return res.StatusCode, "", nil
	}
	if r.subscriptions > 0 && res.StatusCode == http.StatusOK {
		lines := bufio.NewReader(res.Body)
		return r.awaitFrames(func() ([]byte, error) {
			line, err := lines.ReadBytes('\n')
			return bytes.TrimPrefix(line, []byte("data: ")), err
		})
	}
	text, err := io.ReadAll(io.LimitReader(res.Body, 400))
	if err == nil {
		_, err = io.Copy(io.Discard, res.Body)
	}
	return res.StatusCode, strconv.Quote(string(text)), err
}

// subscribe is send for a WebSocket. A rejected handshake is a complete response, and not an error.
func (r *heavyRead) subscribe(ctx context.Context, url, message string, read bool) (int, string, error) {
	conn, res, err := websocket.DefaultDialer.DialContext(ctx, url, nil)
	if errors.Is(err, websocket.ErrBadHandshake) {
		text, err := io.ReadAll(res.Body)
		return res.StatusCode, strconv.Quote(string(text)), err
	}
	if err != nil {
		return 0, "", err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := conn.WriteMessage(websocket.TextMessage, []byte(message)); err != nil {
		return 0, "", err
	}
	if !read {
		return http.StatusOK, "", nil
	}
	return r.awaitFrames(func() ([]byte, error) {
		_, frame, err := conn.ReadMessage()
		return frame, err
	})
}

// awaitFrames reads frames until each subscription has received data or an error, and returns the
// HTTP status that corresponds to the last error.
func (r *heavyRead) awaitFrames(next func() ([]byte, error)) (status int, text string, _ error) {
	statusOf := map[string]int{"limit": http.StatusUnprocessableEntity, "unavailable": http.StatusServiceUnavailable}
	status = http.StatusOK
	for served := map[string]bool{}; len(served) < r.subscriptions; {
		raw, err := next()
		if err != nil {
			return 0, "", err
		}
		var frame struct{ Type, ID, ErrorType string }
		if json.Unmarshal(raw, &frame) != nil || frame.Type != "data" && frame.Type != "error" {
			continue
		}
		if served[frame.ID] = true; frame.Type == "error" {
			status, text = cmp.Or(statusOf[frame.ErrorType], http.StatusInternalServerError), string(raw)
		}
	}
	return status, text, nil
}
