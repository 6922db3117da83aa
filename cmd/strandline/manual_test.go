package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/manualindex"
	"github.com/strandline-db/strandline/cmd/strandline/manual"
	"github.com/strandline-db/strandline/server/config"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the generated parts of the manual")

// settingsList is the documentation of all settings, as the last part of their page.
func settingsList() string {
	var b strings.Builder
	var topic string
	for _, s := range config.Settings() {
		if s.Topic != topic {
			topic = s.Topic
			b.WriteString("\n### " + topic + " settings\n\n")
		}
		var notes []string
		if s.List {
			notes = append(notes, "list")
		}
		if s.Default != "" {
			notes = append(notes, "`"+s.Default+"`")
		}
		if s.FileOnly {
			notes = append(notes, "file only")
		}
		if s.Reloadable {
			notes = append(notes, "reload")
		}
		line := "- `" + s.Name + "`"
		if notes != nil {
			line += " (" + strings.Join(notes, ", ") + ")"
		}
		for _, word := range strings.Fields(":" + " " + s.Help) {
			switch {
			case word == ":":
				line += word
			case len(line)+1+len(word) > 100:
				b.WriteString(line + "\n")
				line = "  " + word
			default:
				line += " " + word
			}
		}
		b.WriteString(line + "\n")
	}
	return "A list is comma-separated in a flag, and can also be a sequence in YAML.\n" + b.String()
}

func TestManualListsSettings(t *testing.T) {
	const file, heading = "manual/configuration.md", "## Every setting\n\nDefault values are in parentheses.\n\n"
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, list, ok := strings.Cut(string(raw), heading)
	if !ok {
		t.Fatalf("%s has no part that begins with %q", file, heading)
	}
	want := settingsList()
	if list == want {
		return
	}
	if !*rewrite {
		t.Fatalf("the list of settings is not this; run the test with -rewrite:\n%s", want)
	}
	if err := os.WriteFile(file, []byte(before+heading+want), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestEverySettingButListsIsAFlag(t *testing.T) {
	cmd := newServe()
	for _, s := range config.Settings() {
		f := cmd.Flags().Lookup(s.Name)
		if (f == nil) != s.FileOnly {
			t.Errorf("%s: flag %v", s.Name, f)
		}
	}
}

//tier:long
func TestManualExampleRuns(t *testing.T) {
	raw, err := os.ReadFile("manual/embedding.md")
	if err != nil {
		t.Fatal(err)
	}
	_, code, ok := strings.Cut(string(raw), "```go\npackage main\n")
	code, _, ok2 := strings.Cut(code, "```")
	if !ok || !ok2 {
		t.Fatal("there is no Go example")
	}
	dir := t.TempDir()
	file, bin := filepath.Join(dir, "main.go"), filepath.Join(dir, "example")
	if err := os.WriteFile(file, []byte("package main\n"+code), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "build", "-tags=invariants", "-buildvcs=false", "-ldflags=-w", "-o", bin, file).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	cmd := exec.Command(bin)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	stored, followed := `{} => 21.5 @[`, `{__name__="temperature", room="kitchen"} => 21.5 @[`
	if err != nil || !strings.Contains(string(out), stored) || strings.Count(string(out), followed) != 3 {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestManualPrintsPages(t *testing.T) {
	for _, name := range manual.Names() {
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"manual", name})
		if err := cmd.Execute(); err != nil || !strings.HasPrefix(out.String(), "# ") {
			t.Errorf("%s: %v, %.40q", name, err, out.String())
		}
		if out.Reset(); listPages(&out) != nil || !strings.Contains(out.String(), name+" ") {
			t.Errorf("%s is not listed", name)
		}
	}
	cmd := newRoot()
	cmd.SetArgs([]string{"manual", "../xyzzy"})
	if err := cmd.Execute(); !errors.Is(err, errNoPage) {
		t.Errorf("a page that is not there: %v", err)
	}
}

//tier:long
func TestManualSearch(t *testing.T) {
	for args, want := range map[string]string{
		"why is my query slow": "queries: Investigating slow queries\n    ",
		"--search backup":      "backup: ",
	} {
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetArgs(strings.Fields("manual " + args))
		require.NoError(t, cmd.Execute())
		require.True(t, strings.HasPrefix(out.String(), want), out.String())
	}
}

func TestManualContents(t *testing.T) {
	var printed, contents strings.Builder
	require.NoError(t, listPages(&printed))
	contents.WriteString("# Manual\n")
	var grouped []string
	for _, group := range manualindex.Groups() {
		grouped = append(grouped, group.Pages...)
		require.Contains(t, printed.String(), group.Title+":\n  "+group.Pages[0]+" ")
		require.Contains(t, read(t, repository+"/README.md"), "manual/README.md#"+strings.ToLower(group.Title))
		fmt.Fprintf(&contents, "\n## %s\n\n", group.Title)
		for _, name := range group.Pages {
			title, _, _ := strings.Cut(read(t, "manual/"+name+".md"), "\n")
			fmt.Fprintf(&contents, "- [%s](%s.md)\n", strings.TrimPrefix(title, "# "), name)
		}
	}
	require.ElementsMatch(t, manual.Names(), grouped, "every page must be in exactly one group")
	if *rewrite {
		require.NoError(t, os.WriteFile("manual/README.md", []byte(contents.String()), 0o644))
	}
	require.Equal(t, contents.String(), read(t, "manual/README.md"), "run the test with -rewrite")
}

func TestManualIndexNamesIncidentGuide(t *testing.T) {
	var out strings.Builder
	if err := listPages(&out); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "`strandline manual incidents`") {
		t.Errorf("the list of pages does not refer to the incident guide:\n%s", out.String())
	}
}
