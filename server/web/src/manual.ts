import { anchor } from './format'
import type { Server } from './server'

/** A page of the user's manual, in Markdown. */
export interface ManualPage { name: string, title: string, text: string, group?: string }

/** A search result in the manual: a page, a section or a setting. at is the anchor within the page. */
export interface Entry { page: ManualPage, name: string, at: string, text: string, setting?: boolean }

export async function readManual(server: Server): Promise<ManualPage[]> {
  const all = await server.ask('manual') as Omit<ManualPage, 'title'>[]
  return all.map(p => ({ ...p, title: p.text.split('\n', 1)[0]?.replace(/^# /, '') ?? p.name }))
}

/** Groups the pages by task, in the server's order. A node of an earlier release reports no groups. */
export function groupsOf(pages: ManualPage[]): { title: string, pages: ManualPage[] }[] {
  return [...new Set(pages.map(p => p.group))].map(group => ({ title: group ?? 'Pages', pages: pages.filter(p => p.group === group) }))
}

/** Returns the relative URL of a manual page and anchor. Pass string literals, so that TestWebUILinksToManual can check them. */
export const manualLink = (page: string, at = ''): string => `manual?page=${page}${at === '' ? '' : `&at=${encodeURIComponent(at)}`}`

const codeBlock = /^ *```.*\n[^]*?^ *```.*$/gm

/** Returns the searchable entries of a page: its title, its headings and, on the configuration page, its settings. */
export function entriesOf(page: ManualPage): Entry[] {
  const found: Entry[] = [{ page, name: page.title, at: '', text: page.name }]
  let at = ''
  // Comments in code blocks look like headings. A list item that is wrapped counts as one line.
  const lines = page.text.replace(codeBlock, '').replace(/\n {2,}(?=\S)/g, ' ').split('\n')
  for (const line of lines.slice(1)) {
    const heading = /^#+ (.*)/.exec(line)?.[1]
    const [, name, text = ''] = /^- `([\w-]+)`(?: \(.*?\))?: (.*)/.exec(line) ?? []
    if (heading !== undefined) {
      at = anchor(heading)
      found.push({ page, name: heading.replaceAll('`', ''), at, text: page.title })
    } else if (name !== undefined && page.name === 'configuration') found.push({ page, name, at, text, setting: true })
  }
  return found
}
