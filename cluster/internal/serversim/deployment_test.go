package serversim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/internal/simnet"
)

// The addresses are on loopback, so a client that bypasses the simulated network reaches no other host.
const (
	nodeCount   = 4
	httpPort    = ":9595"
	clusterPort = ":9701"

	standbyHost      = "127.0.2.1"
	servicesHost     = "127.0.3.1"
	targetsAddr      = servicesHost + ":9100"
	alertmanagerAddr = servicesHost + ":9093"
	clusterAddr      = servicesHost + ":8001" // balances between the ready nodes
	primaryAddr      = servicesHost + ":8002" // balances between the servers of the current primary
)

const (
	// warmUp is the time for the first scrapes and evaluations, before any fault or condition.
	warmUp = 2 * time.Minute
	// coolDown is the time after the last fault in which the alerts end and the rule results are repaired.
	coolDown = 4 * time.Minute
	// patience is the maximum time until a server is ready, or a standby has caught up.
	patience = 3 * time.Minute
)

// deployment is a cluster, its standby, and the services around them. Only the test's goroutine may use it.
type deployment struct {
	t       *testing.T
	logs    string // the directory
	network *simnet.Network
	nodes   []*server
	standby *server
	starts  []time.Time // when a server has become ready or was promoted

	// rulesFile is relative to the working directory. Its path determines the slots of the groups, so it depends only on the seed.
	rulesFile string

	services     *simnet.Process
	client       *http.Client
	targets      *targetServer
	alertmanager *alertmanager
	queueSender  *sender // nil before startSenders
	pausingAgent *sender // nil before startSenders

	ctx        context.Context // of the services
	cancel     context.CancelFunc
	background sync.WaitGroup // the services, and the goroutines of all servers that have been started
}

// deploy starts everything except the senders, and waits until the servers are ready. It stores the data in dir.
func deploy(t *testing.T, rng *rand.Rand, tr *truth, rules, dir, logs string) *deployment {
	d := &deployment{t: t, logs: logs, network: simnet.New(rand.New(rand.NewPCG(rng.Uint64(), 0)), nil)}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.services = d.network.NewProcess(servicesHost + ":1")
	d.client = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return d.services.Dial(ctx, "", addr) },
	}}
	d.rulesFile = fmt.Sprintf("rules-%x.yml", rng.Uint32())
	d.targets = newTargetServer(tr)
	d.alertmanager = newAlertmanager(createLog(t, logs, "alertmanager"))
	d.configure(rules, dir, logs)

	d.serve(targetsAddr, d.targets)
	d.serve(alertmanagerAddr, d.alertmanager)
	d.serve(clusterAddr, d.newBalancer("/-/ready", d.nodes))
	d.serve(primaryAddr, d.newBalancer("/-/primary", d.servers()))
	d.start(d.servers()...)
	return d
}

func createLog(t *testing.T, dir, name string) io.Writer {
	log, err := os.Create(filepath.Join(dir, name+".log"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, log.Close()) })
	return log
}

// configure writes the configuration files, and creates the servers. Their intervals and timeouts have the defaults.
func (d *deployment) configure(rules, dir, logs string) {
	const prometheusFile = "prometheus.yml"
	require.NoError(d.t, os.WriteFile(d.rulesFile, []byte(rules), 0o600))
	require.NoError(d.t, os.WriteFile(prometheusFile, fmt.Appendf(nil, `
global: {scrape_interval: %v, evaluation_interval: %[1]v}
rule_files: [%q]
scrape_configs:
- {job_name: services, http_sd_configs: [{url: "http://%s/discovery"}]}
alerting:
  alertmanagers: [{static_configs: [{targets: [%q]}]}]
`, interval, d.rulesFile, targetsAddr, alertmanagerAddr), 0o600))

	newServer := func(name, host string) *server {
		return &server{name: name, host: host, log: createLog(d.t, logs, name), dirs: filepath.Join(dir, name), settings: map[string]string{
			"listen": host + httpPort, "config.file": prometheusFile, "shards": "2", "min-free-bytes": "0"}}
	}
	var peers []string
	for i := 1; i <= nodeCount; i++ {
		n := newServer(fmt.Sprint("n", i), fmt.Sprint("127.0.1.", i))
		d.nodes = append(d.nodes, n)
		peers = append(peers, n.name+"="+n.host+clusterPort)
	}
	for _, n := range d.nodes {
		n.settings["cluster-node"] = n.name
		n.settings["cluster-peers"] = strings.Join(peers, ",")
		n.settings["standby-at"] = "http://" + standbyHost + httpPort
	}
	d.standby = newServer("standby", standbyHost)
	d.standby.settings["standby-of"] = "http://" + clusterAddr
}

// servers returns the nodes and the standby.
func (d *deployment) servers() []*server { return append([]*server{d.standby}, d.nodes...) }

func (d *deployment) serve(addr string, handler http.Handler) {
	listener, err := d.services.Listen(addr)
	require.NoError(d.t, err)
	s := &http.Server{Handler: handler}
	d.background.Go(func() { _ = s.Serve(listener) })
	context.AfterFunc(d.ctx, func() { _ = s.Close() })
}

// shutDown stops everything, and waits for its goroutines. The bubble fails the test if one remains.
func (d *deployment) shutDown() {
	for _, s := range d.servers() {
		if s.process != nil {
			s.process.cancel()
		}
	}
	d.cancel()
	d.background.Wait()
	d.services.Kill()
	time.Sleep(10 * time.Minute) // for the timeouts of idle connections and workers
}

func (d *deployment) logf(format string, args ...any) {
	d.t.Helper()
	d.t.Log(clockTime(time.Now()), fmt.Sprintf(format, args...))
}

// await polls until cond returns nil.
func (d *deployment) await(what string, cond func() error) {
	d.t.Helper()
	for begin := time.Now(); ; time.Sleep(time.Second) {
		err := cond()
		if err == nil {
			return
		}
		if time.Since(begin) > patience {
			d.t.Fatalf("%s timed out waiting for %s: %v", clockTime(time.Now()), what, err)
		}
	}
}

// call sends a request without a body to a server. If data is not nil, it receives that field of the response.
func (d *deployment) call(method string, s *server, path string, data any) error {
	return d.callContext(d.ctx, method, s, path, data)
}

func (d *deployment) callContext(ctx context.Context, method string, s *server, path string, data any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.host+httpPort+path, nil)
	if err != nil {
		return err
	}
	res, err := d.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s: %s", res.Status, body))
	}
	if data == nil {
		return nil
	}
	return json.Unmarshal(body, &struct{ Data any }{data})
}
