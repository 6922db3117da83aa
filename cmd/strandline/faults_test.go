package main

import (
	"cmp"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const faultTable = "e2e/FAULTS.md"

func TestFaultTableNamesExistingTests(t *testing.T) {
	named := regexp.MustCompile("`(?:([a-z0-9/]+)\\.)?(Test\\w+)`").FindAllStringSubmatch(read(t, faultTable), -1)
	require.NotEmpty(t, named)

	sources := map[string]string{} // of the tests, by directory
	for _, file := range files(t, "_test.go") {
		sources[filepath.Dir(file)] += read(t, file)
	}

	for _, match := range named {
		dir := cmp.Or(match[1], "cmd/strandline/e2e")
		exists := strings.Contains(sources[filepath.Join(repository, dir)], "func "+match[2]+"(")
		assert.True(t, exists, "%s names %s, but %s has no such test", faultTable, match[2], dir)
	}
}

func TestCitedFaultsAreInTheTable(t *testing.T) {
	table := read(t, faultTable)
	citation := regexp.MustCompile(`// (\w+) is fault (\d+)`)

	cited := 0
	for _, file := range files(t, "_test.go") {
		for _, match := range citation.FindAllStringSubmatch(read(t, file), -1) {
			cited++
			row := regexp.MustCompile(`(?m)^\| ` + match[2] + ` \|.*`).FindString(table)
			assert.NotEmpty(t, row, "%s cites fault %s, which is not in %s", file, match[2], faultTable)
			if strings.HasPrefix(match[1], "Test") {
				assert.Contains(t, row, match[1]+"`", "the row of fault %s must name its test", match[2])
			}
		}
	}
	require.NotZero(t, cited)
}
