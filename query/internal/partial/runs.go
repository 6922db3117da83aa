package partial

// sortRuns returns the elements of list in ascending order, and may overwrite list. It merges the runs that are
// already sorted, so it needs few comparisons for the concatenated responses of a few nodes. It is stable.
func sortRuns[T any](list []T, compare func(a, b T) int) []T {
	var ends []int
	for i := range list {
		if i+1 == len(list) || compare(list[i], list[i+1]) > 0 {
			ends = append(ends, i+1)
		}
	}
	var spare []T
	for len(ends) > 1 {
		merged, mergedEnds, start := spare[:0], ends[:0], 0
		for i := 0; i < len(ends); i += 2 {
			middle, end := ends[i], ends[min(i+1, len(ends)-1)]
			merged = appendMerged(merged, list[start:middle], list[middle:end], compare)
			mergedEnds = append(mergedEnds, end)
			start = end
		}
		list, spare = merged, list
		ends = mergedEnds
	}
	return list
}

// appendMerged appends the elements of two sorted lists in ascending order.
func appendMerged[T any](dst, a, b []T, compare func(a, b T) int) []T {
	for len(a) > 0 && len(b) > 0 {
		if compare(a[0], b[0]) <= 0 {
			dst = append(dst, a[0])
			a = a[1:]
		} else {
			dst = append(dst, b[0])
			b = b[1:]
		}
	}
	return append(append(dst, a...), b...)
}
