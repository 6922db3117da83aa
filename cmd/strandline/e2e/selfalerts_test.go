package e2e

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// TestSelfAlerts: a cluster with all that the alerts about it look at stores each of their metrics
// and gives none of them a reason, until a node dies. The others say so of it, whoever led.
func TestSelfAlerts(t *testing.T) {
	t.Parallel()
	tls := certificates(t, "n1", "n2", "n3")
	manager := newReceiver(t).URL
	store := "file://" + t.TempDir()
	services := append(newKafka(t).flags(), remoteWriteFlags(t, http.StatusNoContent)...)
	c := newTrio(t, func(name string) []string {
		return append(selfScraping(append(tls(name), services...)...), "--self-alerts", "--alertmanagers", manager,
			"--backup-dir", t.TempDir(), "--backup-schedule", "@yearly",
			"--object-store-url", store, "--object-store-backup-keep=1d", "--object-store-tier-after=100y")
	})
	// ask returns how many series an expression gives at the first node.
	ask := func(expr string) (int, error) {
		var got struct{ Result []any }
		err := getJSON(t.Context(), c.nodes[0].base+"/api/v1/query?query="+url.QueryEscape(expr), &got)
		return len(got.Result), err
	}
	want := func(expr string, n int) {
		t.Helper()
		await(t, fmt.Sprintf("%d series of %s", n, expr), func() error {
			got, err := ask(expr)
			if err == nil && got != n {
				err = fmt.Errorf("%d series", got)
			}
			return err
		})
	}
	want(`up{job="strandline"} == 1`, 3)
	body, _ := newLedger().request(0, 10, 1000)
	if status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, body); err != nil || status != http.StatusNoContent {
		t.Fatalf("%v %d %s", err, status, text)
	}
	exprs := selfAlerts(t)
	names := metricsOf(t, exprs)
	delete(names, "strandline_cluster_setting_differs")        // absent while the settings are equal
	delete(names, "strandline_token_expiry_timestamp_seconds") // absent unless a token has an expiry time
	delete(names, "strandline_kubernetes_object_invalid")      // absent unless an object is invalid
	delete(names, "strandline_cluster_node_unhealthy")         // absent while all nodes are healthy
	delete(names, "strandline_discovery_failing")              // absent without service discovery
	delete(names, "strandline_sender_silent_targets")          // absent while no sender is silent
	delete(names, "strandline_write_sender_rejected_seconds")  // absent while no sender is rejected
	delete(names, "strandline_oidc_requests_total")            // absent without an OpenID Connect provider
	delete(names, "strandline_oidc_request_failures_total")
	for name := range names {
		await(t, name, func() error {
			n, err := ask(name)
			if err == nil && n == 0 {
				err = errors.New("nothing is stored")
			}
			return err
		})
	}
	delete(exprs, "StrandlineDiskFillsUp") // it looks hours back, and at other programs' files too
	for _, expr := range exprs {
		want(expr, 0)
	}

	c.nodes[2].kill(t)
	want(`up{job="strandline",node="n3"} == 0`, 1)
	want(exprs["StrandlineNodeDown"], 1)
	want(`count by (member) (strandline_cluster_node_unhealthy{member="n3",cause="down"})`, 1)
	want(exprs["StrandlineNodeUnhealthy"], 0)
	want(exprs["StrandlineUnderReplicated"], 0)
	want(exprs["StrandlinePeerUnreachable"], 0)
	c.launch(t, 2)
	c.await(t, 2)
	want(exprs["StrandlineNodeDown"], 0)
}

// selfAlerts returns the expressions of the alerts that the command prints.
func selfAlerts(t *testing.T) map[string]string {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	if err := yaml.Unmarshal([]byte(strand(t, "self-alerts")), &file); err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			out[r.Alert] = strings.TrimSpace(r.Expr)
		}
	}
	return out
}

// metricsOf returns the metrics that expressions name.
func metricsOf(t *testing.T, exprs map[string]string) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, expr := range exprs {
		e, err := parser.NewParser(parser.Options{}).ParseExpr(expr)
		if err != nil {
			t.Fatal(err)
		}
		parser.Inspect(e, func(n parser.Node, _ []parser.Node) error {
			if v, ok := n.(*parser.VectorSelector); ok {
				names[v.Name] = true
			}
			return nil
		})
	}
	return names
}
