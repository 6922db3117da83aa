package senders

import "github.com/prometheus/prometheus/model/labels"

// nameIndex has the labels of the known senders, each under the one that the fewest others have. It is immutable.
type nameIndex map[labels.Label][]labels.Labels

func newNameIndex(rows []row, activities []*activity) nameIndex {
	var names []labels.Labels
	for i := range rows {
		names = append(names, rows[i].Value.Labels)
	}
	for _, a := range activities {
		names = append(names, a.labels)
	}

	uses := map[labels.Label]int{}
	for _, name := range names {
		name.Range(func(l labels.Label) { uses[l]++ })
	}

	index := nameIndex{}
	for _, name := range names {
		var rarest labels.Label
		name.Range(func(l labels.Label) {
			if rarest.Name == "" || uses[l] < uses[rarest] {
				rarest = l
			}
		})
		index[rarest] = append(index[rarest], name)
	}
	return index
}

// SenderOf returns the labels of the sender of a target. They are empty if it has none, or is not known to this node yet.
func (s *Service) SenderOf(target labels.Labels) (longest labels.Labels) {
	index := s.names.Load()
	if index == nil {
		return labels.EmptyLabels()
	}

	target.Range(func(l labels.Label) {
		for _, name := range (*index)[l] {
			if name.Len() > longest.Len() && isSubset(name, target) {
				longest = name
			}
		}
	})
	return longest
}
