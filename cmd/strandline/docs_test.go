package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unicode"
)

const repository = "../.."

// files returns the files of the repository whose names end in ext.
func files(t *testing.T, ext string) []string {
	t.Helper()
	var out []string
	err := filepath.WalkDir(repository, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != repository && (strings.HasPrefix(d.Name(), ".") && d.Name() != ".github" || d.Name() == "node_modules" || path == repository+"/data"):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(path, ext):
			out = append(out, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

var (
	fences = regexp.MustCompile("(?ms)^```.*?^```$")
	links  = regexp.MustCompile(`\[[^\]]+\]\(([^)\s]+)\)`)
)

// anchors returns the anchors that the headings of a page have on GitHub.
func anchors(text string) map[string]bool {
	out := map[string]bool{"": true}
	for line := range strings.Lines(fences.ReplaceAllString(text, "")) {
		title := strings.TrimLeft(line, "#")
		if title == line {
			continue
		}
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, strings.TrimSpace(title))
		for n, first := 1, slug; out[slug]; n++ {
			slug = first + "-" + strconv.Itoa(n)
		}
		out[slug] = true
	}
	return out
}

func TestLinksLead(t *testing.T) {
	for _, page := range files(t, ".md") {
		for _, m := range links.FindAllStringSubmatch(fences.ReplaceAllString(read(t, page), ""), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			to := page
			if file != "" {
				to = filepath.Join(filepath.Dir(page), file)
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: %s: %v", page, m[0], err)
			} else if strings.HasSuffix(to, ".md") && !anchors(read(t, to))[anchor] {
				t.Errorf("%s: %s: no such heading", page, m[0])
			}
		}
	}
}

// mentions are names of pages in prose and comments.
var mentions = regexp.MustCompile(`[\w./-]*\w\.md\b`)

func TestMentionedPagesExist(t *testing.T) {
	for _, file := range append(files(t, ".md"), files(t, ".go")...) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, name := range mentions.FindAllString(read(t, file), -1) {
			_, beside := os.Stat(filepath.Join(filepath.Dir(file), name))
			_, fromTop := os.Stat(filepath.Join(repository, name))
			if beside != nil && fromTop != nil {
				t.Errorf("%s mentions %s, which is not there", file, name)
			}
		}
	}
}

// texts returns the string literals of the product's Go files, each on a line of its own.
func texts(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	for _, file := range files(t, ".go") {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(parsed, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				s, _ := strconv.Unquote(lit.Value)
				b.WriteString(s + "\n")
			}
			return true
		})
	}
	return b.String()
}

// TestMessagesExist holds the headings of the errors page to what the product says. In a
// quotation capitals, such as NODE, and dots stand for what differs from case to case, and a colon
// for an error that wraps another.
func TestMessagesExist(t *testing.T) {
	said := texts(t) + syscall.EADDRINUSE.Error()
	quotes := regexp.MustCompile("`([^`]+)`")
	varies := regexp.MustCompile(`: |\[?\.\.\.\]?|\b(CLUSTER|NODE|NAME|N|M)\b`)
	for line := range strings.Lines(read(t, "manual/errors.md")) {
		if !strings.HasPrefix(line, "### ") {
			continue
		}
		for _, m := range quotes.FindAllStringSubmatch(line, -1) {
			for _, part := range varies.Split(m[1], -1) {
				if !strings.Contains(said, strings.TrimSpace(part)) {
					t.Errorf("%q: nothing says %q", m[1], part)
				}
			}
		}
	}
}
