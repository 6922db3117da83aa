package manualindex

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/cmd/strandline/manual"
)

const (
	maxHits       = 10
	maxTerms      = 32 // of a search; a pasted error message can be long
	excerptWords  = 30
	excerptLeadIn = 8 // words before the first match

	// The parameters of BM25 (Robertson and Zaragoza, "The Probabilistic Relevance Framework", 2009).
	saturation = 1.2
	lengthBias = 0.5

	headingGain = 1.2 // for a term in the heading, as a multiple of its weight
	titleGain   = 0.9
	phraseGain  = 0.5 // for two terms that are adjacent, as in the search

	definitionGain = 3 // for a passage that starts with all terms

	// A synonym, or a word that only starts with a term, counts less than the term.
	variantWeight = 0.6
	// These pages list everything in a few words, so they match often, but rarely explain it.
	listWeight = 0.7
	// Prose makes a better excerpt than code.
	codeWeight = 0.3
)

// Hit is a section that matches a search.
type Hit struct {
	Section
	Excerpt string `json:"excerpt"` // plain text around the best match
}

// Index finds sections of the manual by their full text.
type Index struct {
	documents  []document
	frequency  map[string]int // the number of documents with each term
	vocabulary []string       // the terms, sorted
	meanLength float64        // in terms
}

// document is a section with the terms of each of its parts.
type document struct {
	section        Section
	title, heading []string
	passages       [][]string
	length         int
}

// NewIndex indexes all pages of the manual.
func NewIndex() *Index {
	x := &Index{frequency: map[string]int{}}
	for _, page := range manual.Names() {
		text, _ := manual.Page(page) // listed pages exist
		for _, section := range sectionsOf(page, string(text)) {
			x.add(section)
		}
	}

	x.meanLength /= float64(len(x.documents))
	x.vocabulary = slices.Sorted(maps.Keys(x.frequency))
	return x
}

func (x *Index) add(s Section) {
	d := document{section: s, title: termsOf(s.Page + " " + s.Title), heading: termsOf(cmp.Or(s.Heading, s.Title))}
	for _, p := range s.passages {
		terms := termsOf(p.text)
		d.passages = append(d.passages, terms)
		d.length += len(terms)
	}

	all := slices.Concat(d.heading, slices.Concat(d.passages...))
	slices.Sort(all)
	for _, term := range slices.Compact(all) {
		x.frequency[term]++
	}
	x.documents = append(x.documents, d)
	x.meanLength += float64(d.length)
}

// keyword is a term of a search.
type keyword struct {
	weight   float64            // higher for rare terms
	variants map[string]float64 // the terms that match it, each with a weight of up to 1
}

// match returns the weight of the best variant among some terms, and the sum of the weights of all occurrences.
func (k keyword) match(terms []string) (best, sum float64) {
	for _, term := range terms {
		best = max(best, k.variants[term])
		sum += k.variants[term]
	}
	return best, sum
}

// keywordsOf parses a search.
func (x *Index) keywordsOf(text string) []keyword {
	terms := termsOf(text)
	terms = terms[:min(len(terms), maxTerms)]

	keywords := make([]keyword, len(terms))
	for i, term := range terms {
		variants := map[string]float64{}
		for _, synonym := range synonymsOf(term) {
			variants[synonym] = variantWeight
		}

		// An unknown word may be incomplete, because the web UI searches after each key.
		count := x.frequency[term]
		if count == 0 {
			first, _ := slices.BinarySearch(x.vocabulary, term)
			for _, longer := range x.vocabulary[first:] {
				if !strings.HasPrefix(longer, term) {
					break
				}
				variants[longer] = variantWeight
				count += x.frequency[longer]
			}
		}

		variants[term] = 1
		keywords[i] = keyword{weight: math.Log(1 + float64(len(x.documents))/float64(1+count)), variants: variants}
	}
	return keywords
}

// Search returns the sections that match some words best, the best first. Word forms are equivalent.
func (x *Index) Search(text string) []Hit {
	type candidate struct {
		document *document
		score    float64
		passage  int
	}

	keywords := x.keywordsOf(text)
	var candidates []candidate
	for i := range x.documents {
		d := &x.documents[i]
		if score, passage := x.score(d, keywords); score > 0 {
			candidates = append(candidates, candidate{d, score, passage})
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return cmp.Compare(b.score, a.score) })

	hits := []Hit{}
	for _, c := range candidates[:min(len(candidates), maxHits)] {
		s := c.document.section
		hits = append(hits, Hit{Section: s, Excerpt: excerpt(s.passages[c.passage].text, keywords)})
	}
	return hits
}

// score rates a document, and returns the index of its best passage. The score is 0 unless it has at least half of the keywords.
func (x *Index) score(d *document, keywords []keyword) (score float64, passage int) {
	if len(d.passages) == 0 || len(keywords) == 0 {
		return 0, 0
	}

	lengthFactor := saturation * (1 - lengthBias + lengthBias*float64(d.length)/x.meanLength)
	matched := 0
	for _, k := range keywords {
		var count float64
		for _, terms := range d.passages {
			_, n := k.match(terms)
			count += n
		}
		inHeading, _ := k.match(d.heading)
		inTitle, _ := k.match(d.title)

		score += k.weight * (count/(count+lengthFactor) + headingGain*inHeading + titleGain*inTitle)
		if count+inHeading+inTitle > 0 {
			matched++
		}
	}
	if 2*matched < len(keywords) {
		return 0, 0
	}

	// If the heading matches best, the start of the section is its best summary.
	best := proximity(slices.Concat(d.title, d.heading), keywords)
	passage = max(0, slices.IndexFunc(d.section.passages, isProse))
	for i, terms := range d.passages {
		s := proximity(terms, keywords)
		if d.section.passages[i].isCode {
			s *= codeWeight
		} else if defines(terms, keywords) {
			s *= definitionGain
		}
		if s > best {
			best = s
			passage = i
		}
	}
	score += best

	switch d.section.Page {
	case "commands", "configuration", "http-api", "metrics", "upgrading":
		score *= listWeight
	}
	coverage := float64(matched) / float64(len(keywords))
	return score * coverage * coverage, passage
}

func isProse(p passage) bool { return !p.isCode }

// defines reports whether a passage starts with a name of several words, as the entry of a setting or a metric does.
func defines(terms []string, name []keyword) bool {
	const minWords = 3
	isTerm := func(term string, k keyword) bool { return k.variants[term] == 1 }
	return len(name) >= minWords && len(terms) >= len(name) && slices.EqualFunc(terms[:len(name)], name, isTerm)
}

// proximity rates the keywords that occur in one passage, and those that form a phrase there.
func proximity(terms []string, keywords []keyword) float64 {
	var score float64
	for i, k := range keywords {
		best, _ := k.match(terms)
		score += k.weight * best
		if i == 0 || best == 0 {
			continue
		}

		previous := keywords[i-1]
		var phrase float64
		for j := 1; j < len(terms); j++ {
			phrase = max(phrase, previous.variants[terms[j-1]]*k.variants[terms[j]])
		}
		score += phraseGain * phrase * (previous.weight + k.weight)
	}
	return score
}

// excerpt returns the part of a passage around the first occurrence of its rarest keyword.
func excerpt(passage string, keywords []keyword) string {
	words := strings.Fields(passage)
	var center int
	var best float64
	for i, word := range words {
		terms := termsOf(word)
		for _, k := range keywords {
			if weight, _ := k.match(terms); weight*k.weight > best {
				center = i
				best = weight * k.weight
			}
		}
	}

	start := 0
	if center > excerptWords-excerptLeadIn {
		start = max(0, min(center-excerptLeadIn, len(words)-excerptWords))
	}
	end := min(start+excerptWords, len(words))

	text := strings.Join(words[start:end], " ")
	if start > 0 {
		text = "…" + text
	}
	if end < len(words) {
		text += "…"
	}
	return text
}
