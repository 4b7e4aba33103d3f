// Runs inside a Node process whose run has ended, and prints its pending work in the format of Python's dumps.
//
// No API lists the suspended async functions, and hooks would have changed the run. But a heap snapshot has each
// reaction to a pending promise, and the inspector has the line at which the function behind it continues.
(() => {
  const MOST_CHAINS = 500;
  const MOST_FRAMES = 32;
  const print = Reflect.get(process, '_rawDebug');
  const { Session } = process.getBuiltinModule?.('inspector') ?? process.mainModule?.require('inspector') ?? {};
  const session = new Session();
  session.connect();

  /**
   * Calls the inspector, which responds at once within its own thread.
   * @param {string} method
   * @param {object} [parameters]
   * @returns {any} Undefined after an error.
   */
  function post(method, parameters) {
    let response;
    session.post(method, parameters, (_, result) => { response = result; });
    return response;
  }

  /** @type {string[]} */
  const chunks = [];
  const paths = new Map();
  session.on('HeapProfiler.addHeapSnapshotChunk', ({ params }) => chunks.push(params.chunk));
  session.on('Debugger.scriptParsed', ({ params }) => paths.set(params.scriptId, params.url));
  post('HeapProfiler.takeHeapSnapshot');
  post('Debugger.enable');
  const { snapshot: { meta }, nodes, edges, strings } = JSON.parse(chunks.join(''));
  const [NAME, ID, EDGE_COUNT] = ['name', 'id', 'edge_count'].map((name) => meta.node_fields.indexOf(name));
  const [TYPE, LABEL, TARGET] = ['type', 'name_or_index', 'to_node'].map((name) => meta.edge_fields.indexOf(name));

  // An object is its offset in `nodes`.
  const firstEdges = new Uint32Array(nodes.length / meta.node_fields.length + 1);
  const promises = [];
  const timers = [];
  for (let index = 0, object = 0; object < nodes.length; index++, object += meta.node_fields.length) {
    firstEdges[index + 1] = firstEdges[index] + nodes[object + EDGE_COUNT] * meta.edge_fields.length;
    if (nameOf(object) === 'Promise') promises.push(object);
    if (nameOf(object) === 'Timeout') timers.push(object);
  }

  /**
   * @param {number | undefined} object
   * @returns {string | undefined} The name of a function, or the class of another object.
   */
  function nameOf(object = NaN) {
    return strings[nodes[object + NAME]];
  }

  /**
   * @param {number | undefined} object
   * @returns {{label: string | undefined, target: number}[]} Its references. Most of V8's own have no label.
   */
  function references(object = NaN) {
    const index = object / meta.node_fields.length;
    const found = [];
    for (let edge = firstEdges[index]; edge < firstEdges[index + 1]; edge += meta.edge_fields.length) {
      const isNumbered = ['element', 'hidden'].includes(meta.edge_types[0][edges[edge + TYPE]]);
      found.push({ label: isNumbered ? undefined : strings[edges[edge + LABEL]], target: edges[edge + TARGET] });
    }
    return found;
  }

  /** @type {(object: number | undefined, name: string) => number | undefined} */
  const field = (object, name) => references(object).find(({ label }) => label === name)?.target;
  /** @type {(object: number | undefined, name: string) => number | undefined} */
  const member = (object, name) => references(object).find(({ target }) => nameOf(target) === name)?.target;

  /**
   * @param {number | undefined} code A function, or a suspended call of one.
   * @returns {string} Its line in the dump; empty for a built-in function.
   */
  function frame(code = NaN) {
    const remote = post('HeapProfiler.getObjectByHeapObjectId', { objectId: String(nodes[code + ID]) });
    const properties = post('Runtime.getProperties', { objectId: remote?.result.objectId, ownProperties: true });
    /** @type {{name: string, value: any}[]} */
    const internal = properties?.internalProperties ?? [];
    const place = internal.find(({ name }) => name.endsWith('Location]]'))?.value.value;
    const path = paths.get(place?.scriptId);
    const name = nameOf(field(code, 'function') ?? code) || '<anonymous>';
    return path ? `\n  File "${path}", line ${place.lineNumber + 1} in ${name}` : '';
  }

  // For each pending promise, the code that it resumes, and the promise that this code settles in turn.
  const REACTION = 'system / PromiseReaction';
  const waiters = new Map();
  for (const promise of promises) {
    const found = [];
    for (let reaction = member(promise, REACTION); reaction; reaction = member(reaction, REACTION)) {
      // The handler for a fulfilment follows that for a rejection.
      const handler = references(reaction).map(({ target }) => target).filter((one) => field(one, 'shared')).pop();
      const context = field(handler, 'context');
      const call = field(context, 'extension');
      const isAwait = field(call, 'function') !== undefined;
      found.push({ code: isAwait ? call : handler, settles: member(isAwait ? call : reaction, 'Promise') });
    }
    waiters.set(promise, found);
  }
  const derived = new Set([...waiters.values()].flat().map(({ settles }) => settles));
  const innermost = [...waiters].flatMap(([promise, all]) => (derived.has(promise) ? all.slice(1) : all));
  for (let waiter of innermost.slice(0, MOST_CHAINS)) {
    let frames = '';
    for (let depth = 0; waiter && depth < MOST_FRAMES; depth++) {
      frames += frame(waiter.code);
      waiter = waiters.get(waiter.settles)?.[0];
    }
    print('Task %s', frames);
  }
  // Only a pending timer is in a list.
  for (const timer of timers.filter((one) => field(field(one, '_idleNext'), '_idlePrev') === one).slice(0, MOST_CHAINS)) {
    print('Timer%s', frame(field(timer, '_onTimeout')));
  }
  print('End');
})();
