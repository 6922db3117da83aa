package grafana

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/dashboards"
)

var (
	rewrite        = flag.Bool("rewrite", false, "rewrite the golden files in testdata")
	dashboardFiles = flag.String("dashboards", "", "pattern of Grafana dashboard files for TestTypicalDashboards and TestShape")
)

// written returns what came out of a conversion as a file, with the notes as comments.
func written(t *testing.T, out *dashboards.Imported) string {
	t.Helper()
	text, err := dashboards.Marshal(out.Dashboard)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "# %s\n", out.ID)
	for _, n := range out.Notes {
		fmt.Fprintf(&b, "# %s: %s\n", n.Panel, n.Text)
	}
	return b.String() + string(text)
}

// TestConvert: what becomes of each JSON file in testdata stands beside it.
func TestConvert(t *testing.T) {
	files, err := filepath.Glob("testdata/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		out, err := Convert(data)
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		golden(t, strings.TrimSuffix(file, "json")+"yaml", written(t, out))
	}
}

func TestRefused(t *testing.T) {
	for text, want := range map[string]error{"": errNotJSON, "title: x": errNotJSON, "[]": errNotDashboard, "5": errNotDashboard, `{"a": 1}`: errNotDashboard,
		`{"dashboard": {"dashboard": {}}}`: errNotDashboard} {
		if _, err := Convert([]byte(text)); !errors.Is(err, want) || !errors.Is(err, dashboards.ErrBadDashboard) {
			t.Errorf("%s: got %v", text, err)
		}
	}
	if out, err := Convert([]byte("\ufeff" + `{"title": "Empty", "schemaVersion": 39}`)); err != nil || out.ID != "empty" {
		t.Errorf("got %+v, %v", out, err)
	}
}

// TestTypicalDashboards imports dashboards with the features that monitoring mixins and community
// dashboards use. Every panel must be converted, and every query must be valid.
func TestTypicalDashboards(t *testing.T) {
	files, err := filepath.Glob(cmp.Or(*dashboardFiles, "testdata/typical/*.json"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	p := parser.NewParser(parser.Options{})
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		out, err := Convert(data)
		if err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		if err := out.Dashboard.CheckQueries(p); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		panels := 0
		for _, r := range out.Dashboard.Rows {
			panels += len(r.Panels)
		}
		if want := strings.Count(string(data), `"targets":`); panels < want || want == 0 {
			t.Errorf("%s: %d panels of %d", file, panels, want)
		}
		for _, n := range out.Notes {
			if strings.Contains(n.Text, "panel is omitted") {
				t.Errorf("%s: %s: %s", file, n.Panel, n.Text)
			}
		}
	}
}

func TestColor(t *testing.T) {
	for in, want := range map[string]string{"semi-dark-orange": "orange", "#F2495C": "red", "#73BF69": "green", "rgba(50, 172, 45, 0.97)": "green",
		"rgb(31, 120, 193)": "blue", "#fff": "grey", "#8F3BB8": "purple", "#EAB839": "yellow", "transparent": "", "text": "", "": "", "#zzz": "", "#ED8128": "orange"} {
		if got := color(in); got != want {
			t.Errorf("%s is %q, want %q", in, got, want)
		}
	}
}

func FuzzConvert(f *testing.F) {
	files, err := filepath.Glob("testdata/*.json")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, err := decode(data); err != nil {
			return
		}
		if out, err := Convert(data); err != nil {
			t.Errorf("%+v: %v", out, err)
		}
	})
}

// TestCopies: a small file does not become a large dashboard, whatever stands for something else in it.
func TestCopies(t *testing.T) {
	expr := strings.Repeat("a", 100_000)
	panels := strings.Repeat(`{"libraryPanel": {"uid": "x"}},`, 900) + `{"type": "text"}`
	_, err := Convert([]byte(`{"title": "x", "__elements": {"x": {"model": {"type": "stat", "targets": [{"expr": "` + expr + `"}]}}}, "panels": [` + panels + `]}`))
	if err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
		t.Errorf("got %v", err)
	}
	items := strings.Repeat(`{"spec": {"element": {"name": "x"}}},`, 900) + `{}`
	_, err = Convert([]byte(`{"title": "x", "elements": {"x": {"spec": {"data": {"spec": {"queries": [{"spec": {"query": {"spec": {"expr": "` + expr + `"}}}}]}}}}}, "layout": {"spec": {"items": [` + items + `]}}}`))
	if err == nil || !strings.Contains(err.Error(), "larger than 1 MiB") {
		t.Errorf("got %v", err)
	}
}

func TestProposedIDs(t *testing.T) {
	proposed := func(uid, title string) string {
		t.Helper()
		d, err := Convert(fmt.Appendf(nil, `{"uid": %q, "title": %q, "panels": []}`, uid, title))
		require.NoError(t, err)
		require.Regexp(t, `^[A-Za-z0-9][\w-]{0,63}$`, d.ID)
		return d.ID
	}
	require.Equal(t, "a_B-1", proposed("a_B-1", "Серверы"))
	require.Equal(t, "my-hosts", proposed("-x", "My hosts!"))
	require.Equal(t, "imported", proposed("", "Import"))

	titles := map[string]string{}
	long := strings.Repeat("a", 80)
	for _, title := range []string{"Серверы", "Базы данных", "服务器", "Серверы 1", "Базы 1", "🔥", "🌊", long + "я", long + "ю"} {
		id := proposed("", title)
		require.NotContains(t, titles, id, title)
		require.Equal(t, id, proposed("", title), "a second import must find the first")
		titles[id] = title
	}
}
