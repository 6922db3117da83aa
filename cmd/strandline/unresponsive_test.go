package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// remoteCommands returns the arguments of each command that connects to a server, by its path. URL stands for that
// server, and WORKING for one that responds.
func remoteCommands(t *testing.T) map[string][]string {
	samples := tempFile(t, "samples.txt", "m 1 1700000000000\n")
	return map[string][]string{
		"query":     {"up", "up --format csv-labels"},
		"live":      {"up"},
		"backup":    {"name"},
		"backfill":  {"--rule r"},
		"delete":    {"--match m"},
		"recover":   {""},
		"relabel":   {"m"},
		"resend":    {""},
		"standby":   {""},
		"promote":   {""},
		"retention": {""},
		"compare":   {"--with URL", "--with WORKING --samples", "--with URL --samples --server WORKING"},
		"copy":      {"--to WORKING/api/v1/write", "--to URL/api/v1/write --server WORKING", "--to URL/api/v1/write --server WORKING --no-verify"},
		"import": {
			samples, tempFile(t, "samples.lp", "m v=1 1700000000000000000\n"), tempFile(t, "samples.jsonl", upLine("")),
			"--from WORKING", "--from URL --server WORKING",
		},

		"retention confirm":   {""},
		"feature-level":       {""},
		"feature-level raise": {""},

		"dashboard import": {tempFile(t, "board.json", `{"title":"b","panels":[]}`)},
		"dashboard list":   {""},
		"dashboard export": {"id"},
		"dashboard delete": {"id"},

		"cluster status":          {""},
		"cluster hash":            {""},
		"cluster recover":         {""},
		"cluster split":           {""},
		"cluster plan":            {""},
		"cluster rebalance":       {""},
		"cluster add":             {"a"},
		"cluster drain":           {"a"},
		"cluster replace":         {"a b"},
		"backup release-objects":  {"--yes"},
		"cluster remove":          {"a --yes"},
		"cluster move":            {"0 a b"},
		"cluster transfer-leader": {"0 a"},
		"cluster pause":           {""},
		"cluster resume":          {""},
		"cluster cancel":          {""},
		"cluster pause-healing":   {""},
		"cluster resume-healing":  {""},
		"cluster rollout":         {"s --kubeconfig " + kubeconfigWithoutPods(t)},
	}
}

// kubeconfigWithoutPods returns the kubeconfig file of an API server that has an empty StatefulSet.
func kubeconfigWithoutPods(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if strings.HasSuffix(r.URL.Path, "/pods") {
			fmt.Fprint(w, `{"apiVersion":"v1","kind":"PodList"}`)
			return
		}
		fmt.Fprint(w, `{"apiVersion":"apps/v1","kind":"StatefulSet","spec":{"replicas":0,"selector":{"matchLabels":{"app":"s"}}}}`)
	}))
	t.Cleanup(server.Close)
	return tempFile(t, "kubeconfig", fmt.Sprintf(`{"apiVersion":"v1","kind":"Config","current-context":"c",
		"contexts":[{"name":"c","context":{"cluster":"c"}}],"clusters":[{"name":"c","cluster":{"server":%q}}]}`, server.URL))
}

func TestAllRemoteCommandsAreListed(t *testing.T) {
	var found []string
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		isGroup := cmd.PersistentFlags().Lookup("server") != nil && cmd.HasSubCommands()
		if cmd.Flag("server") != nil && !isGroup {
			found = append(found, strings.TrimPrefix(cmd.CommandPath(), "strandline "))
			require.NotNil(t, cmd.Flag("response-timeout"), "--response-timeout of %s", cmd.CommandPath())
		}
		for _, child := range cmd.Commands() {
			walk(child)
		}
	}
	walk(newRoot())
	require.ElementsMatch(t, found, slices.Collect(maps.Keys(remoteCommands(t))), "the commands with --server, and those in remoteCommands")
}

// unresponsiveServer returns the URL of a server that accepts connections and never completes a response. If stalls is
// set, it sends the beginning of each response.
func unresponsiveServer(t *testing.T, stalls bool) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if stalls && websocket.IsWebSocketUpgrade(r) {
			ws, err := new(websocket.Upgrader).Upgrade(w, r, nil)
			if err != nil {
				return
			}
			defer ws.Close()
			_, _ = ws.NetConn().Write([]byte("\x81\x20{")) // the first byte of a frame of 32
			_, _ = io.Copy(io.Discard, ws.NetConn())
			return
		}
		if stalls {
			fmt.Fprint(w, `{"status":"success","data":`)
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	}))
	t.Cleanup(server.Close)
	return server.URL
}

//tier:long
func TestCommandsEndIfTheServerDoesNotRespond(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	working := serverWith(t, upLine(""))
	var running sync.WaitGroup
	defer running.Wait()
	for _, stalls := range []bool{false, true} {
		address := unresponsiveServer(t, stalls)
		for path, variants := range remoteCommands(t) {
			for _, args := range variants {
				line := strings.NewReplacer("URL", address, "WORKING", working).Replace(path + " --server URL " + args)
				running.Go(func() { checkCommandEnds(t, line, address) })
			}
		}
	}
}

// checkCommandEnds runs a command whose server at an address does not respond.
func checkCommandEnds(t *testing.T, line, address string) {
	// On a busy machine, the working server can time out too, so the command is repeated with longer timeouts.
	var err error
	stderr := &lockedText{}
	host := strings.TrimPrefix(address, "http://")
	blamed := regexp.MustCompile(`no response from \w+://` + regexp.QuoteMeta(host) + `\b.*--response-timeout`)
	for _, timeout := range []string{"1s", "5s", "20s"} {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		root := newRoot()
		root.SetOut(io.Discard)
		root.SetErr(stderr)
		root.SetArgs(strings.Fields(line + " --response-timeout " + timeout))
		err = root.ExecuteContext(ctx)
		hung := ctx.Err() != nil
		cancel()
		if hung || err == nil || blamed.MatchString(err.Error()) {
			break
		}
	}
	if err == nil || len(blamed.FindAllString(err.Error(), -1)) != 1 {
		t.Errorf("%s: got the error %v, want exactly one about the server that does not respond", line, err)
	}
	if !strings.Contains(stderr.String(), host) {
		t.Errorf("%s: printed no message about the server while it waited: %q", line, stderr.String())
	}
}

// lockedText collects output from several goroutines.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
