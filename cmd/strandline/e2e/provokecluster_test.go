package e2e

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// restart stops a node and starts it again.
func (c *trio) restart(t *testing.T, i int) {
	t.Helper()
	c.nodes[i].terminate(t)
	c.launch(t, i)
	c.await(t, i)
}

// awaitEvaluator returns the metadata leader, which evaluates subscriptions and reports the nodes that are down.
func (c *trio) awaitEvaluator(t *testing.T) (i int) {
	t.Helper()
	await(t, "one node that evaluates", func() (err error) {
		i, err = c.evaluator(t.Context(), []int{0, 1, 2})
		return err
	})
	return i
}

func stopNode(t *testing.T, d *drill) {
	c, _ := d.cluster(t)
	for _, f := range []fault{killed, paused} {
		i := c.awaitEvaluator(t)
		d.inside = c.nodes[(i+1)%3].base
		mend := f.do(t, c, i)
		d.fires(t)
		mend()
		d.silent(t)
	}
}

func removeByForce(t *testing.T, d *drill) {
	c := newTrio(t, func(string) []string { return d.flags() })
	d.watch(t, c.nodes[:]...)
	d.outside = "" // it would keep scraping the removed node
	c.nodes[2].kill(t)
	await(t, "the removal", func() error {
		_, err := clusterCommand(t, c.nodes[0], "remove", "n3", "--force", "--yes")
		return err
	})
	d.fires(t)
	c.fourth(t)
	await(t, "the rebalancing", func() error {
		_, err := clusterCommand(t, c.nodes[0], "rebalance", "--yes")
		return err
	})
}

func killMajority(t *testing.T, d *drill) {
	c, _ := d.cluster(t)
	c.nodes[1].kill(t)
	c.nodes[2].kill(t)
	d.inside = "" // a minority evaluates no rules
	d.fires(t, "NodeDown")
	c.launch(t, 1)
	c.launch(t, 2)
	d.inside = c.nodes[0].base
}

// cutLink disconnects the metadata leader from one other node. Both reach the third.
func cutLink(t *testing.T, d *drill) {
	c, m := d.cluster(t)
	i := c.awaitEvaluator(t)
	d.inside = c.nodes[(i+2)%3].base
	m.stall(i, (i+1)%3, true)
	defer m.stall(i, (i+1)%3, false)
	d.fires(t)
	d.sees(t, "min(min_over_time(up[3s])) == 1")
}

// blockReplication lets a blocked cluster port raise the alert, because no other fault makes a replica lag reliably.
func blockReplication(t *testing.T, d *drill) {
	d.replaceInRules(t, `"link|inbound|outbound"`, `"link|outbound"`)
	_, m := d.cluster(t)
	m.set(func() {
		for _, from := range []string{"n1", "n2"} {
			m.mu.rules[[2]string{from, "n3"}] = linkRule{stall: [2]bool{true, true}}
		}
	})
	defer m.set(func() { clear(m.mu.rules) })
	d.sees(t, "strandline_cluster_staleness_seconds > 40") // The threshold of the alert takes longer than one wait.
	d.fires(t, "NodeUnhealthy")
}

// withBlocks starts a cluster of one shard with some 20 MB in blocks, which its log has let go of.
// Its nodes take most of a minute to fetch that.
func withBlocks(t *testing.T, d *drill) *trio {
	t.Helper()
	c := newTrio(t, func(string) []string {
		return d.flags("--shards=1", "--head-bytes=1MiB", "--cluster-fetch-rate=400KiB")
	})
	for i := range 1500 {
		series := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "noise"}, {Name: "i", Value: fmt.Sprint(i)}}}
		for at := range int64(2000) {
			series.Samples = append(series.Samples, prompb.Sample{Timestamp: at, Value: mathrand.Float64()})
		}
		await(t, "a write", func() error {
			if status, text := sendV1(t, c.nodes[0].base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{series}}); status != http.StatusNoContent {
				return fmt.Errorf("%d %s", status, text)
			}
			return nil
		})
	}
	return c
}

// fetchFast lets the nodes that start from now on fetch as fast as they can.
func (c *trio) fetchFast() {
	slow := c.more
	c.more = func(name string) []string { return append(slow(name), "--cluster-fetch-rate=0") }
}

func loseFolder(t *testing.T, d *drill) {
	c := withBlocks(t, d)
	d.watch(t, c.nodes[:]...)
	c.nodes[2].kill(t)
	require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "n3")))
	c.launch(t, 2)
	d.fires(t)
	c.fetchFast()
	c.restart(t, 2)
}

func killTargetOfMove(t *testing.T, d *drill) {
	c := withBlocks(t, d)
	addr, listen := freeAddr(t), freeAddr(t)
	n4 := c.launchFourth(t, addr, listen)
	d.watch(t, append(c.nodes[:], n4)...)
	out, err := clusterCommand(t, c.nodes[0], "drain", "n3", "--yes")
	require.NoError(t, err, out)
	d.sees(t, "strandline_cluster_fetched_bytes_total > 3e6")
	d.silent(t) // it is slow, and gets on
	n4.kill(t)
	d.fires(t, "NodeDown")
	c.fetchFast()
	c.launchFourth(t, addr, listen)
}

func damageLog(t *testing.T, d *drill) {
	c, _ := d.cluster(t)
	c.nodes[2].kill(t)
	flipMiddle(t, filepath.Join(c.dir, "n3"))
	c.launch(t, 2)
	d.fires(t)
	c.restart(t, 2)
}

func ageCertificate(t *testing.T, d *drill) {
	flags := certificates(t, "n1", "n2", "n3")
	c := newTrio(t, func(name string) []string { return d.flags(flags(name)...) })
	d.watch(t, c.nodes[:]...)
	dir := filepath.Dir(flags("n3")[slices.Index(flags("n3"), "--cluster-tls-cert")+1])
	load := func(name string) tls.Certificate {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
		require.NoError(t, err)
		return pair
	}
	ca, old := load("ca"), load("n3").Leaf
	old.NotAfter = time.Now().AddDate(0, 0, 13)
	signed, err := x509.CreateCertificate(rand.Reader, old, ca.Leaf, old.PublicKey, ca.PrivateKey)
	require.NoError(t, err)
	write(t, filepath.Join(dir, "n3.crt"), string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})))
	d.fires(t)
	c.restart(t, 2) // the log tells at the start, and once a day
	require.Contains(t, string(c.nodes[2].wrote()), "a certificate expires soon")
	strand(t, "cluster", "certs", "--dir", dir, "--renew", "n3")
}

// omitRuleFiles removes the rules, including the alert itself, from the metadata leader.
func omitRuleFiles(t *testing.T, d *drill) {
	dir := t.TempDir()
	config := fmt.Sprintf("rule-files: %q", d.rules)
	for _, name := range []string{"n1", "n2", "n3"} {
		write(t, filepath.Join(dir, name), config)
	}
	c := newTrio(t, func(name string) []string {
		return slices.Replace(d.flags(), 0, 2, "--config", filepath.Join(dir, name)) // instead of --rule-files
	})
	d.watch(t, c.nodes[:]...)
	i := c.awaitEvaluator(t)
	file := filepath.Join(dir, fmt.Sprint("n", i+1))
	reloadWith(t, c.nodes[i], file, "")
	d.fires(t)
	reloadWith(t, c.nodes[i], file, config)
}
