/** Saves a file in the browser's download directory. */
export function download(name: string, file: Blob): void {
  const a = document.createElement('a')
  a.href = URL.createObjectURL(file)
  a.download = name
  a.click()
  URL.revokeObjectURL(a.href)
}
