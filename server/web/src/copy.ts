import { exact } from './format'

/** Returns the attributes of an element that shows a rounded value. Its tooltip and a copy of it have the exact value. */
export function exactProps(v: number | null): { title: string, 'data-exact'?: string } {
  const title = exact(v)
  return v === null ? { title } : { title, 'data-exact': title }
}

/** Returns the exact value of an element, unless a value mapping has replaced the number with a word. */
const exactOf = (e: Element | null | undefined): string | null => e && /\d/.test(e.textContent) ? e.getAttribute('data-exact') : null

/** Returns the text of a node with exact values, tabs between table cells, and line breaks after rows and blocks. */
function textOf(node: Node): string {
  if (node instanceof Text) return node.data
  const inner = (): string => Array.from(node.childNodes, textOf).join('')
  if (!(node instanceof Element)) return inner()
  const text = exactOf(node) ?? inner()
  if (node.matches('td, th')) return node.nextElementSibling ? `${text}\t` : text
  return node.matches('tr, caption, summary, div, p, li, h1, h2, h3') && !text.endsWith('\n') ? `${text}\n` : text
}

/** Handles a copy event. If the selection contains rounded values, it copies the exact values instead. */
export function copyExact(e: ClipboardEvent): void {
  const selection = getSelection()
  if (!selection || selection.isCollapsed || !e.clipboardData || document.activeElement?.matches('input, textarea')) return
  const range = selection.getRangeAt(0)
  const ancestor = range.commonAncestorContainer
  let text = exactOf((ancestor instanceof Element ? ancestor : ancestor.parentElement)?.closest('[data-exact]'))
  if (text === null) {
    const selected = range.cloneContents()
    if (!selected.querySelector('[data-exact]')) return
    text = textOf(selected).trimEnd()
  }
  e.clipboardData.setData('text/plain', text)
  e.preventDefault()
}
