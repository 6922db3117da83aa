package alertstate

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the results in testdata")

// TestScenarios runs the files in testdata. A line is a comment, a command, or the result of the preceding command, which
// starts with ">". The commands are:
//
//	rule [for=D] [keep=D]                 start with a new rule and no alert
//	edit [for=D] [keep=D]                 change the rule
//	restore state=S active=D [fired=D]    replace the alert with a restored one
//	TIME true|false|unknown [OPTION...]   evaluate, with limit=D, expiry=D, downtime=D, postponed or wasfalse
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)

			got := (&scenario{t: t}).play(string(want))
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

type scenario struct {
	t       *testing.T
	rule    Rule
	entry   Entry
	options map[string]string // of the current command
}

func (s *scenario) play(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, ">") {
			continue
		}
		out.WriteString(line)
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			out.WriteString(s.run(words))
		}
	}
	return out.String()
}

func (s *scenario) run(words []string) (result string) {
	s.options = map[string]string{"at": words[0]}
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		s.options[name] = value
	}

	switch words[0] {
	case "rule":
		s.entry = Entry{}
		fallthrough
	case "edit":
		s.rule = Rule{For: s.duration("for"), KeepFiringFor: s.duration("keep")}
	case "restore":
		state := map[string]State{"unevaluated": Unevaluated, "pending": Pending, "firing": Firing}[s.options["state"]]
		s.entry = Entry{Alert: Alert{State: state, ActiveAt: s.time("active"), FiredAt: s.time("fired")}, Unconfirmed: true}
	default:
		return "> " + s.evaluate(words[1]) + "\n"
	}
	return ""
}

func (s *scenario) evaluate(result string) string {
	o := Observation{At: s.time("at"), Cause: "sender", Limit: s.duration("limit"), Expiry: s.time("expiry"), Downtime: s.duration("downtime")}
	o.Result = map[string]Result{"false": False, "true": True, "unknown": Unknown}[result]
	_, o.Postponed = s.options["postponed"]
	_, o.WasFalse = s.options["wasfalse"]

	next, exists := Next(s.entry, o, s.rule)
	if !exists {
		s.entry = Entry{}
		return "none"
	}
	s.entry = next
	return describe(&next)
}

func (s *scenario) duration(option string) time.Duration {
	if s.options[option] == "" {
		return 0
	}
	d, err := time.ParseDuration(s.options[option])
	require.NoError(s.t, err)
	return d
}

func (s *scenario) time(option string) time.Time {
	if s.options[option] == "" {
		return time.Time{}
	}
	return time.Unix(0, 0).Add(s.duration(option))
}

func describe(e *Entry) string {
	text := e.State.String()
	add := func(name string, t time.Time) {
		if !t.IsZero() {
			text += fmt.Sprintf(" %s=%v", name, t.Sub(time.Unix(0, 0)))
		}
	}
	add("active", e.ActiveAt)
	add("fired", e.FiredAt)
	add("kept", e.KeepFiringSince)
	add("resolved", e.ResolvedAt)
	if e.HeldBy != "" {
		add("held", e.UnknownSince)
	}
	add("until", e.HeldUntil)
	if e.EndedWithoutData {
		text += " without-data"
	}
	if e.Unconfirmed {
		text += " unconfirmed"
	}
	return text
}
