package manualindex

import (
	"regexp"
	"strings"
)

// Section is the part of a page from one heading to the next.
type Section struct {
	Page    string `json:"page"`
	Title   string `json:"title"`   // of the page
	Heading string `json:"heading"` // empty for the introduction of the page
	Anchor  string `json:"anchor"`

	passages []passage
}

// passage is a paragraph, a list item, a table row or a code block, as plain text.
type passage struct {
	text   string
	isCode bool
}

var (
	headingLine = regexp.MustCompile(`^#+ (.*)`)
	itemStart   = regexp.MustCompile(`^([-*]|\d+\.) `)
	tableRule   = regexp.MustCompile(`^\|[-:| ]+$`)
	link        = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	emphasis    = regexp.MustCompile(`(^|[\s(])\*+([^*\s][^*]*)\*+`)
	notInAnchor = regexp.MustCompile(`[^\w\s-]`)
)

// sectionsOf splits the Markdown of a page, whose first line is its title.
func sectionsOf(page, text string) []Section {
	firstLine, body, _ := strings.Cut(text, "\n")
	title := strings.TrimPrefix(firstLine, "# ")
	sections := []Section{{Page: page, Title: title}}

	var lines []string
	inCode := false
	endPassage := func() {
		joined := strings.Join(strings.Fields(strings.Join(lines, " ")), " ")
		if !inCode {
			joined = plainText(joined)
		}
		if joined != "" {
			last := &sections[len(sections)-1]
			last.passages = append(last.passages, passage{joined, inCode})
		}
		lines = nil
	}

	for line := range strings.SplitSeq(body, "\n") {
		line = strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "```"):
			endPassage()
			inCode = !inCode
		case inCode: // comments look like headings
			lines = append(lines, line)
		case headingLine.MatchString(line):
			endPassage()
			heading := headingLine.FindStringSubmatch(line)[1]
			sections = append(sections, Section{Page: page, Title: title, Heading: plainText(heading), Anchor: anchorOf(heading)})
		case line == "" || tableRule.MatchString(line):
			endPassage()
		case strings.HasPrefix(line, "|"):
			lines = append(lines, strings.ReplaceAll(strings.Trim(line, "| "), " | ", " · "))
			endPassage()
		case itemStart.MatchString(line):
			endPassage()
			lines = append(lines, itemStart.ReplaceAllString(line, ""))
		default:
			lines = append(lines, line)
		}
	}
	endPassage()
	return sections
}

// plainText removes the inline markup of Markdown.
func plainText(markdown string) string {
	text := link.ReplaceAllString(markdown, "$1")
	text = emphasis.ReplaceAllString(text, "$1$2")
	return strings.ReplaceAll(text, "`", "")
}

// anchorOf returns the fragment that links use for a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(strings.TrimSpace(notInAnchor.ReplaceAllString(strings.ToLower(heading), "")), " ", "-")
}
