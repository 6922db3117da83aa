import MarkdownIt, { type Token } from 'markdown-it'
import { h, type ComponentChildren, type JSX } from 'preact'
import { anchor } from '../format'

/** Reports whether a link may be followed: a web or mail address, or a relative one. */
export const safe = (url: string): boolean => /^(https?:|mailto:|[^:]*([/?#]|$))/i.test(url.trim())

/** Returns the target of a link with a given URL. */
export type Leads = (url: string) => string

// The parser only produces tokens. They become elements here, so no text is ever interpreted as HTML.
const parser = new MarkdownIt({ html: false, linkify: true })
parser.linkify.set({ fuzzyLink: false, fuzzyEmail: false })

function link(token: Token, attribute: string, children: ComponentChildren[], leads: Leads): ComponentChildren {
  const url = String(token.attrGet(attribute) ?? '')
  if (!safe(url)) return children
  return <a href={leads(url)}>{children.length === 0 ? url : children}</a>
}

/** Renders the content between an opening token and its closing one. next is the token after the opening one. */
function element(token: Token, next: Token | undefined, children: ComponentChildren[], leads: Leads): ComponentChildren {
  if (token.hidden) return children // a paragraph in a tight list
  switch (token.type) {
    case 'link_open':
      return link(token, 'href', children, leads)
    case 'heading_open': // The page and the panel have the first two levels.
      return h(['h1', 'h2'].includes(token.tag) ? 'h3' : 'h4', { id: anchor(next?.content ?? '') }, children)
    case 'ordered_list_open':
      return <ol start={Number(token.attrGet('start') ?? 1)}>{children}</ol>
    case 'th_open':
      return <th scope="col">{children}</th>
    default:
      return h(token.tag, null, children)
  }
}

/** Renders a token that has no closing one. */
function leaf(token: Token, leads: Leads): ComponentChildren {
  switch (token.type) {
    case 'inline':
      return render(token.children ?? [], leads)
    case 'image': // The Content-Security-Policy forbids images from other sites.
      return link(token, 'src', render(token.children ?? [], leads), leads)
    case 'code_inline':
      return <code>{token.content}</code>
    case 'fence':
    case 'code_block':
      return <pre tabIndex={0}><code>{token.content.replace(/\n$/, '')}</code></pre>
    case 'softbreak':
      return ' '
    case 'hardbreak':
      return <br />
    case 'hr':
      return <hr />
    default:
      return token.content
  }
}

/** Deeper elements are omitted, but their content is shown. Rendering recurses once per level. */
const maxDepth = 100

function render(tokens: Token[], leads: Leads): ComponentChildren[] {
  const parents: { token: Token, next: Token | undefined, siblings: ComponentChildren[] }[] = []
  let children: ComponentChildren[] = []
  let depth = 0
  for (const [i, token] of tokens.entries()) {
    depth += token.nesting
    if (token.nesting === 0) {
      children.push(leaf(token, leads))
    } else if (token.nesting > 0 && depth <= maxDepth) {
      parents.push({ token, next: tokens[i + 1], siblings: children })
      children = []
    } else if (token.nesting < 0 && depth < maxDepth) {
      const parent = parents.pop()
      if (!parent) break
      parent.siblings.push(element(parent.token, parent.next, children, leads))
      children = parent.siblings
    }
  }
  return children
}

/** Renders CommonMark with tables. HTML tags are shown as text. */
export function Markdown({ text, leads = url => url }: { text: string, leads?: Leads }): JSX.Element {
  return <div class="markdown">{render(parser.parse(text, {}), leads)}</div>
}
