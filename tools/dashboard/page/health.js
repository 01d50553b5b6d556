// Says how to draw a node in each state. "" means that the node has not been polled yet.

const DOWN = new Set(["FAIL", "PFAIL", "paused", "no answer"]);

/** Whether the node does not answer. A replica that has lost its primary ("no link") is not down. */
export const isDown = node => DOWN.has(node.state);

/** Whether the node can serve the slots that it owns. */
export const isServing = node => !isDown(node) && !/^(cut off|loading|blocked)/.test(node.state);

export const isHealthy = node => ["ok", "", "loading", "syncing"].includes(node.state);
