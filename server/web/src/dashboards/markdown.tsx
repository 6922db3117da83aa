import type { SyntaxNode } from '@lezer/common'
import { Autolink, parser as commonMark, Table } from '@lezer/markdown'
import { h, type ComponentChildren, type JSX } from 'preact'
import { anchor } from '../format'

/** Reports whether a link may be followed: a web or mail address, or a relative one. */
export const safe = (url: string): boolean => /^(https?:|mailto:|[^:]*([/?#]|$))/i.test(url.trim())

/** Returns the target of a link with a given URL. */
export type Leads = (url: string) => string

/** Returns the text to display for a part of the source. It is not parsed. */
type Expand = (text: string) => string

// The parser only produces a syntax tree. It becomes elements here, so no text is ever interpreted as HTML.
const parser = commonMark.configure([Table, Autolink, { remove: ['HTMLBlock', 'Entity'] }])

/** The nodes whose content is text. */
const inlineTags: Partial<Record<string, string>> = { Paragraph: 'p', Emphasis: 'em', StrongEmphasis: 'strong' }
/** The nodes whose content is other nodes. */
const blockTags: Partial<Record<string, string>> = { Blockquote: 'blockquote', BulletList: 'ul', HorizontalRule: 'hr', HardBreak: 'br' }

function childrenOf(node: SyntaxNode): SyntaxNode[] {
  const children = []
  for (let child = node.firstChild; child; child = child.nextSibling) children.push(child)
  return children
}

/** Returns the form of a label in which references to a link and its definition are equal. */
const normalized = (label: string): string => label.slice(1, -1).trim().replace(/\s+/g, ' ').toLowerCase()

/** Reports whether parsing could block the tab. Each link can make the parser search the rest of its paragraph. */
function isTooComplex(text: string): boolean {
  const maxSteps = 2e7 // about 0.1 seconds
  const steps = text.split(/\n[ \t]*\n/).reduce((sum, paragraph) => sum + (paragraph.split('](').length - 1) * paragraph.length, 0)
  return steps > maxSteps
}

class Renderer {
  /** The URLs of the link definitions, by normalized label. */
  private readonly definitions = new Map<string, SyntaxNode | null>()

  constructor(private readonly text: string, private readonly leads: Leads, private readonly expand: Expand, document: SyntaxNode) {
    for (const definition of document.getChildren('LinkReference')) {
      const label = normalized(this.source(definition.getChild('LinkLabel') ?? definition))
      if (!this.definitions.has(label)) this.definitions.set(label, definition.getChild('URL'))
    }
  }

  blocks(node: SyntaxNode): ComponentChildren[] {
    return childrenOf(node).map(child => this.element(child))
  }

  private source({ from, to }: { from: number, to: number }): string {
    return this.text.slice(from, to)
  }

  private shown(range: { from: number, to: number }): string {
    return this.expand(this.source(range))
  }

  /** Renders the text and the children of a node, or of a part of it. */
  private inline(node: SyntaxNode, { from, to }: { from: number, to: number } = node): ComponentChildren[] {
    const content: ComponentChildren[] = []
    for (const child of childrenOf(node).filter(child => child.from >= from && child.to <= to)) {
      content.push(this.shown({ from, to: child.from }), this.element(child))
      from = child.to
    }
    return [...content, this.shown({ from, to })]
  }

  private element(node: SyntaxNode): ComponentChildren {
    const inlineTag = inlineTags[node.name]
    if (inlineTag !== undefined) return h(inlineTag, null, this.inline(node))
    const blockTag = blockTags[node.name]
    if (blockTag !== undefined) return h(blockTag, null, this.blocks(node))
    if (node.name.includes('Heading')) return this.heading(node)
    switch (node.name) {
      case 'OrderedList': // A code block between two steps starts a new list, which must continue the numbering.
        return <ol start={parseInt(this.source(node), 10)}>{this.blocks(node)}</ol>
      case 'ListItem':
        return <li>{childrenOf(node).map((child, i) => i === 1 && child.name === 'Paragraph' ? this.inline(child) : this.element(child))}</li>
      case 'Table':
        return <table><thead>{node.getChildren('TableHeader').map(row => this.row(row))}</thead>
          <tbody>{node.getChildren('TableRow').map(row => this.row(row))}</tbody></table>
      case 'FencedCode':
      case 'CodeBlock':
        return <pre tabIndex={0}><code>{node.getChildren('CodeText').map(part => this.shown(part))}</code></pre>
      case 'InlineCode':
        return <code>{this.expand(this.code(node))}</code>
      case 'Link':
      case 'Image': // The Content-Security-Policy forbids images from other sites.
        return this.link(node)
      case 'LinkReference': // Only a top-level one defines a link.
        return node.parent?.type.isTop ? null : <p>{this.shown(node)}</p>
      case 'Autolink':
        return this.blocks(node)
      case 'URL':
        return /^https?:/.test(this.source(node)) ? <a href={this.leads(this.source(node))}>{this.shown(node)}</a> : this.shown(node)
      case 'HTMLTag':
      case 'Comment':
      case 'ProcessingInstruction':
        return this.shown(node)
      case 'Escape':
        return this.source(node).slice(1)
      default: // markup, such as the asterisks of emphasis
        return null
    }
  }

  /** The page and the panel have the first two levels of headings. */
  private heading(node: SyntaxNode): JSX.Element {
    const title = this.shown(node).split('\n')[0] ?? ''
    return h(/[12]$/.test(node.name) ? 'h3' : 'h4', { id: anchor(title) }, this.inline(node))
  }

  /** The tree has no node for an empty cell, so each cell is what precedes a delimiter. */
  private row(node: SyntaxNode): JSX.Element {
    const cells = childrenOf(node).flatMap(child => {
      if (child.name === 'TableCell') return [this.inline(child)]
      return child.prevSibling?.name === 'TableDelimiter' ? [[]] : []
    })
    return <tr>{cells.map(cell => node.name === 'TableHeader' ? <th scope="col">{cell}</th> : <td>{cell}</td>)}</tr>
  }

  private code(node: SyntaxNode): string {
    const code = this.source({ from: node.firstChild?.to ?? node.from, to: node.lastChild?.from ?? node.to })
    return node.matchContext(['TableCell']) ? code.replaceAll('\\|', '|') : code
  }

  private link(node: SyntaxNode): ComponentChildren {
    const [open, close, parenthesis] = node.getChildren('LinkMark')
    if (!open || !close) return this.shown(node)
    const reference = node.getChild('LinkLabel')
    const key = reference && this.source(reference) !== '[]' ? reference : { from: open.to - 1, to: close.to }
    const target = parenthesis ? parenthesis.nextSibling : this.definitions.get(normalized(this.source(key)))
    if (target?.name !== 'URL') return this.shown(node) // only brackets, as in rate(x[5m])
    const url = this.source(target).replace(/^<|>$/g, '')
    const label = open.to === close.from ? this.expand(url) : this.inline(node, { from: open.to, to: close.from })
    const href = this.leads(url)
    return safe(href) ? <a href={href}>{label}</a> : label
  }
}

/** Returns null if the text is too complex or nested too deeply. */
function render(source: string, leads: Leads, expand: Expand): ComponentChildren[] | null {
  if (isTooComplex(source)) return null
  try {
    const document = parser.parse(source).topNode
    return new Renderer(source, leads, expand, document).blocks(document)
  } catch {
    return null
  }
}

/** Renders CommonMark with tables. HTML tags are shown as text. */
export function Markdown({ text, leads = url => url, expand = part => part }: { text: string, leads?: Leads, expand?: Expand }): JSX.Element {
  const source = text.replaceAll('\r', '')
  return <div class="markdown">{render(source, leads, expand) ?? <pre tabIndex={0}>{expand(text)}</pre>}</div>
}
