package config

import (
	"encoding/csv"
	"slices"
	"strings"
)

// The text of a list setting is CSV, so an item that contains a comma is in double quotes.

// splitList returns the items of a list, without surrounding spaces and empty items.
func splitList(text string) (items []string, _ error) {
	r := csv.NewReader(strings.NewReader(text))
	r.FieldsPerRecord = -1
	r.LazyQuotes = true
	r.TrimLeadingSpace = true
	lines, err := r.ReadAll()

	for _, item := range slices.Concat(lines...) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items, err
}

// joinList is the inverse of splitList.
func joinList(items []string) string {
	var text strings.Builder
	_ = csv.NewWriter(&text).WriteAll([][]string{items}) // Writing to a strings.Builder cannot fail.
	return strings.TrimSuffix(text.String(), "\n")
}
