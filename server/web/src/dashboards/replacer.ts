import { useEffect, useMemo, useState } from 'preact/hooks'
import type { Panel, Replace } from './model'
import { search } from './search'

const maxPaths = 10_000 // that a regex may try per input on the main thread
const maxLength = 500 // of a regex that runs on the main thread

/** Returns the length of the longest input for which a regex cannot backtrack excessively, or -1 if there is none. */
function maxSafeLength(source: string): number {
  if (source.length > maxLength) return -1
  const syntax = source.replace(/\\[^1-9k]|\[(?:\\.|[^\]\\])*\]/gs, 'x').replaceAll('(?', '(')
  if (/\)[*+{]|\\/.test(syntax)) return -1 // a repeated group or a backreference
  const count = (operators: RegExp): number => syntax.match(operators)?.length ?? 0
  // Each alternative doubles the number of paths, and each repetition multiplies it by the length.
  const paths = maxPaths / 2 ** count(/[|?]/g)
  return paths <= 1 ? -1 : paths ** (1 / count(/[*+{]/g)) - 1
}

/** Applies one regex and template. Inputs that could block the page go to the worker, and do not match until it has finished. */
export class Replacer {
  error = ''
  private readonly regex: RegExp | null = null
  private readonly maxSafeLength: number
  private results = new Map<string, string | null>()
  private readonly requested = new Set<string>() // since the last search, which therefore discards unused results
  private searching = false

  constructor(private readonly source: string, private readonly template: string, private readonly changed: () => void, private readonly signal: AbortSignal) {
    this.maxSafeLength = maxSafeLength(source)
    try {
      this.regex = new RegExp(`^(?:${source})$`, 's')
    } catch (e) {
      this.fail(e)
    }
  }

  /** Returns the expanded template if the regex matches the whole input. */
  apply(input: string): string | null {
    const { regex } = this
    if (!regex) return null
    if (input.length <= this.maxSafeLength) return regex.test(input) ? input.replace(regex, this.template) : null
    if (this.error !== '') return null
    this.requested.add(input)
    if (!this.results.has(input) && !this.searching) void this.search(regex)
    return this.results.get(input) ?? null
  }

  private async search(regex: RegExp): Promise<void> {
    this.searching = true
    await Promise.resolve() // the current render requests the other inputs
    const inputs = [...this.requested]
    this.requested.clear()
    try {
      const matches = await search({ regex, inputs, template: this.template }, this.signal)
      this.results = new Map(inputs.map((input, i) => [input, matches[i]?.[0]?.replaced ?? null]))
    } catch (e) {
      this.fail(e)
    }
    this.searching = false
    if (!this.signal.aborted) this.changed()
  }

  private fail(e: unknown): void {
    this.error = `The override or value mapping ${this.source} is ignored: ${(e as Error).message}`
  }
}

const keyOf = (regex: string, template: string): string => `${regex}\0${template}`

/** Returns the panel with a function that applies the regexes of its overrides and value mappings, and their errors. */
export function useRegexes(panel: Panel): { panel: Panel, errors: string[] } {
  const used = useMemo(() => {
    const overrides = panel.overrides ?? []
    const all: { regex?: string, text?: string }[] = [...overrides, ...[panel, ...overrides].flatMap(l => l.mappings ?? [])]
    return all.flatMap(({ regex, text = '' }) => regex === undefined ? [] : [[regex, text] as const])
  }, [panel])
  const [searches, setSearches] = useState(0)
  const { replacers, abort } = useMemo(() => {
    const abort = new AbortController()
    return { abort, replacers: new Map(used.map(([regex, text]) => [keyOf(regex, text), new Replacer(regex, text, () => setSearches(n => n + 1), abort.signal)])) }
  }, [JSON.stringify(used)])
  useEffect(() => () => abort.abort(), [abort])
  return useMemo(() => {
    const replace: Replace = (regex, input, template = '') => replacers.get(keyOf(regex, template))?.apply(input) ?? null
    return { panel: { ...panel, replace }, errors: [...new Set([...replacers.values()].map(r => r.error))].filter(Boolean) }
  }, [panel, replacers, searches])
}
