import ts from 'typescript'
import { build, type Plugin } from 'vite'
import { defineConfig } from 'vitest/config'

/** Adds the browser client to the output, as one module with its type declarations. */
function browserClient(): Plugin {
  const entry = 'src/client/index.ts'
  return {
    name: 'browser-client',
    async generateBundle() {
      const built = await build({
        configFile: false,
        logLevel: 'warn',
        build: { target: 'es2022', write: false, lib: { entry, formats: ['es'] }, rolldownOptions: { output: { minify: true } } },
      })
      const [bundle] = [built].flat()
      if (!bundle || !('output' in bundle)) this.error('the browser client was not built')
      this.emitFile({ type: 'asset', fileName: 'client/client.js', source: bundle.output[0].code })

      const source = await this.fs.readFile(entry, { encoding: 'utf8' })
      this.emitFile({ type: 'asset', fileName: 'client/client.d.ts', source: ts.transpileDeclaration(source, {}).outputText })
    },
  }
}

/**
 * The views that are loaded on demand share most of their code, and compress better as one script than as thirty. The editor and
 * the Markdown renderer have large dependencies, so they remain separate.
 */
const isView = (id: string): boolean => id.includes('/src/') && !id.includes('/node_modules/') && !/\/(codemirror|complete|markdown|reader)\.tsx?$/.test(id)

// The build output is committed and embedded by the Go package in this directory. Assets must not be
// inlined, because the Content-Security-Policy forbids it.
export default defineConfig({
  base: './', // every view is one level below the external URL of the server
  plugins: [browserClient()],
  build: {
    target: 'es2022',
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    license: { fileName: 'licences.txt' },
    chunkSizeWarningLimit: 1000,
    rolldownOptions: {
      output: {
        codeSplitting: {
          groups: [
            { name: 'index', tags: ['$initial'], priority: 1 },
            { name: 'views', test: isView, includeDependenciesRecursively: false },
          ],
        },
      },
    },
  },
  // codemirror-promql imports directories, which Node cannot resolve without Vite.
  test: { isolate: false, setupFiles: 'src/testsetup.ts', maxWorkers: 1, testTimeout: 60_000, server: { deps: { inline: ['@prometheus-io/codemirror-promql'] } } },
  // For UI development, start a server and run npx vite.
  server: { proxy: { '/api': { target: 'http://127.0.0.1:9595', ws: true } } },
})
