package manualindex

import (
	"slices"
	"strings"
	"unicode"
)

// minStem is the length below which removing a suffix would merge unrelated words.
const minStem = 3

// wordsOf splits text into words in lower case. The parts of an identifier such as max-series are separate words.
func wordsOf(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// termsOf returns the stems of the significant words of a text, in order.
func termsOf(text string) []string {
	terms := slices.DeleteFunc(wordsOf(text), isStopWord)
	for i, word := range terms {
		terms[i] = stem(word)
	}
	return terms
}

// isStopWord reports whether a word only makes a sentence or a question of the others.
func isStopWord(word string) bool {
	switch word {
	case "a", "am", "an", "and", "are", "as", "at", "be", "by", "can", "do", "does", "enable", "for", "from", "how", "i", "if", "in", "is",
		"it", "its", "me", "much", "my", "need", "of", "on", "or", "our", "s", "should", "so", "that", "the", "there", "this", "to", "was", "we",
		"what", "when", "where", "which", "why", "will", "with", "you", "your":
		return true
	}
	return false
}

// stem maps the forms of an English word to one string, which need not be a word: migrate, migrating and migration become "migr".
func stem(word string) string {
	trim := func(minLength int, suffixes ...string) bool {
		for _, suffix := range suffixes {
			if rest, ok := strings.CutSuffix(word, suffix); ok && len(rest) >= minLength {
				word = rest
				return true
			}
		}
		return false
	}

	isSingular := word == "https" || strings.HasSuffix(word, "ss") || strings.HasSuffix(word, "us")
	if !trim(minStem, "ies", "ied") && !isSingular {
		trim(minStem, "s")
	}
	trim(minStem, "ing", "ed")
	trim(minStem+1, "ion", "ment")
	trim(minStem, "e", "y")
	trim(minStem+1, "at", "er")

	// A suffix can double the last letter, as in "dropped".
	if n := len(word); n > minStem && word[n-1] == word[n-2] && unicode.IsLetter(rune(word[n-1])) {
		word = word[:n-1]
	}
	return word
}

// synonymsOf returns the stems of the words that the manual uses for the stem of a common word.
func synonymsOf(term string) []string {
	groups := []string{
		"metric series", "storage disk", "cost size", "keep kept retention", "delete remove drop", "login sign", "slow latency slowly",
		"authentication auth password", "tls https ssl", "memory ram oom", "kubernetes k8s", "configuration config", "upgrade update",
	}
	for _, group := range groups {
		terms := termsOf(group)
		if i := slices.Index(terms, term); i >= 0 {
			return slices.Delete(terms, i, i+1)
		}
	}
	return nil
}
