package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/server/dashboards"
)

const objectives = `
slo:
- {name: writes, target: 99, good: 'strandline_http_requests_total{code!~"5.."}', total: strandline_http_requests_total}
`

// TestShippedDashboards: each query of the dashboards that come with the server gives data where the
// server stores its own metrics and gets those of a node_exporter; each of the cluster's in a cluster.
//
//tier:peers
func TestShippedDashboards(t *testing.T) {
	t.Parallel()
	t.Run("one node", func(t *testing.T) {
		t.Parallel()
		prom, exporter := needPrometheus(t), needNodeExporter(t)
		config := filepath.Join(t.TempDir(), "strandline.yml")
		if err := os.WriteFile(config, []byte(objectives), 0o600); err != nil {
			t.Fatal(err)
		}
		s := serve(t, t.TempDir(), append(remoteWriteFlags(t, http.StatusNoContent), "--config", config, "--self-scrape-interval=1s")...)
		target := freeAddr(t)
		awaitReady(t, start(t, exporter, "--web.listen-address="+target), "http://"+target+"/metrics")
		runPrometheus(t, prom, target, s.base, "prometheus.WriteRequest")
		seen := shipped(t, s.base)
		if want := []string{"cluster", "go", "node-exporter", "objectives", "server"}; !slices.Equal(seen, want) {
			t.Fatalf("shipped are %v, want %v", seen, want)
		}
		for _, id := range seen {
			if id != "cluster" {
				eachGivesData(t, s.base, id)
			}
		}
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := newTrio(t, func(string) []string { return selfScraping() })
		eachGivesData(t, c.nodes[0].base, "cluster")
	})
}

// TestDashboardCommand: what is imported from Grafana is listed, exported as it would be written into a
// file, replaced and deleted.
func TestDashboardCommand(t *testing.T) {
	t.Parallel()
	const foreign = "../../../server/dashboards/grafana/testdata/today.json"
	s := serve(t, t.TempDir())
	file := filepath.Join(t.TempDir(), "today.yaml")
	for _, c := range []struct {
		args string
		ok   bool
		says string
	}{
		{"import " + foreign + " --output " + file, true, `Pods: transformation "sortBy" is omitted`},
		{"import " + foreign + " --output " + file, false, "choose another name or use --replace"},
		{"import " + foreign, true, "saved as today_1"},
		{"import " + file + " --id today_1", true, "saved as today_1"}, // it is the same
		{"import " + file, true, "saved as today\n"},
		{"import ../../../server/dashboards/shipped/go.yaml --id today", false, "choose another --id or use --replace"},
		{"import ../../../server/dashboards/shipped/go.yaml --id today --replace", true, "saved as today\n"},
		{"list", true, "today_1        stored   Today\n"},
		{"list", true, "today          stored   Go process\n"},
		{"export today --format grafana", true, `"uid": "today"`},
		{"export cluster --format grafana", true, "note: Nodes: query Up since is multiplied by 1000"},
		{"export today --format json", false, "use yaml or grafana"},
		{"delete today", true, ""},
		{"delete today", false, "no such dashboard"},
		{"delete go", false, "is built in"},
		{"import manual.go", false, "no such file"},
		{"import dashboards_test.go", false, "invalid YAML"},
	} {
		out, err := run(t, append(strings.Fields("dashboard "+c.args), "--server", s.base)...)
		if (err == nil) != c.ok || !strings.Contains(out, c.says) {
			t.Errorf("%s: %v\n%s", c.args, err, out)
		}
	}
	exported, err := run(t, "dashboard", "export", "today_1", "--server", s.base)
	if want, fault := os.ReadFile(file); err != nil || fault != nil || exported != string(want) {
		t.Errorf("%v, %v: exported is\n%s", err, fault, exported)
	}
}

// TestStoredDashboard: what is saved at one node is at all, also after they have started again.
func TestStoredDashboard(t *testing.T) {
	t.Parallel()
	c := newTrio(t, nil)
	const file = "../../../server/dashboards/shipped/go.yaml"
	if out, err := run(t, "dashboard", "import", file, "--id", "mine", "--server", c.nodes[0].base); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, args := range [][]string{{"import", file, "--id", "deleted"}, {"delete", "deleted"}} {
		if out, err := run(t, append([]string{"dashboard"}, append(args, "--server", c.nodes[1].base)...)...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	check := func() {
		t.Helper()
		for _, n := range c.nodes {
			await(t, "the deleted dashboard in the history of each node", func() error {
				text, err := get(t.Context(), n.base+"/api/v1/dashboard_versions")
				if err == nil && !strings.Contains(text, `"id":"deleted"`) {
					err = errors.New(text)
				}
				return err
			})
			await(t, "the dashboard at each node", func() error {
				text, err := get(t.Context(), n.base+"/api/v1/dashboards/mine?format=yaml")
				if err == nil && text != string(want) {
					err = errors.New(text)
				}
				return err
			})
		}
	}
	check()
	for _, n := range c.nodes {
		n.kill(t)
	}
	c.form(t)
	check()
}

// shipped returns the ids of the dashboards that come with the server.
func shipped(t *testing.T, base string) (ids []string) {
	t.Helper()
	var list struct {
		Dashboards []struct{ ID, Source, Error string }
	}
	if err := getJSON(t.Context(), base+"/api/v1/dashboards", &list); err != nil {
		t.Fatal(err)
	}
	for _, d := range list.Dashboards {
		if d.Source == "shipped" {
			ids = append(ids, d.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// eachGivesData asks all queries of a dashboard until each has a result.
func eachGivesData(t *testing.T, base, id string) {
	t.Helper()
	var answer struct{ Dashboard dashboards.Dashboard }
	if err := getJSON(t.Context(), base+"/api/v1/dashboards/"+id, &answer); err != nil {
		t.Fatal(err)
	}
	d := &answer.Dashboard
	chosen := []string{"$__rate_interval", "1m", "$__range", "1h"}
	for _, v := range d.Variables {
		chosen = append(chosen, "$"+v.Name, firstValue(t, base, &v, strings.NewReplacer(chosen...)))
	}
	recorded := rulesOf(t, base)
	for _, r := range d.Rows {
		for _, p := range r.Panels {
			for _, q := range p.Queries {
				expr := strings.NewReplacer(chosen...).Replace(q.Expr)
				if name := objectiveName.FindString(expr); name != "" && slices.Contains(recorded, name) {
					continue // long windows are evaluated after minutes
				}
				await(t, fmt.Sprintf("%s: %s: %s", id, p.Title, expr), func() error {
					var found struct{ Result []json.RawMessage }
					err := getJSON(t.Context(), base+"/api/v1/query?"+url.Values{"query": {expr}}.Encode(), &found)
					if err == nil && len(found.Result) == 0 {
						err = errors.New("no data")
					}
					return err
				})
			}
		}
	}
}

// objectiveName is that of a metric that the rules of objectives record.
var objectiveName = regexp.MustCompile(`slo:\w+:\w+`)

func rulesOf(t *testing.T, base string) (names []string) {
	t.Helper()
	var all struct {
		Groups []struct{ Rules []struct{ Name string } }
	}
	if err := getJSON(t.Context(), base+"/api/v1/rules", &all); err != nil {
		t.Fatal(err)
	}
	for _, g := range all.Groups {
		for _, r := range g.Rules {
			names = append(names, r.Name)
		}
	}
	return names
}

// firstValue waits for values of a variable, and returns the first, or what stands for all.
func firstValue(t *testing.T, base string, v *dashboards.Variable, earlier *strings.Replacer) (value string) {
	t.Helper()
	if objectiveName.MatchString(v.Match) {
		return ".*"
	}
	await(t, "values of "+v.Name, func() error {
		var values []string
		err := getJSON(t.Context(), base+"/api/v1/label/"+v.Label+"/values?"+url.Values{"match[]": {earlier.Replace(v.Match)}}.Encode(), &values)
		if err == nil && len(values) == 0 {
			return errors.New("none")
		}
		if value = ".*"; !v.All && err == nil {
			value = values[0]
		}
		return err
	})
	return value
}
