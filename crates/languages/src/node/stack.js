// Runs on top of the stack of a thread of Node, and prints that stack in the format of Python's dumps.
{
  const print = Reflect.get(process, '_rawDebug');
  /** @type {(site: NodeJS.CallSite) => string} */
  const line = (site) =>
    `\n  File "${site.getFileName()}", line ${site.getLineNumber()} in ${site.getFunctionName() || '<anonymous>'}`;
  Error.stackTraceLimit = 64;
  Error.prepareStackTrace = (_, sites) => sites.filter((site) => site.getFileName()).map(line).join('');
  print('Stack%s', new Error().stack);
}
