// Assigns each node a stable colour. White text is readable on all of these colours.
// None is red or pink, because red marks a failure.

const COLOURS = [
  "#3b7de9",
  "#d2620b",
  "#24944f",
  "#9561de",
  "#1190a0",
  "#4f55b8",
  "#8f8410",
  "#6d86a3",
  "#b06a3b",
  "#64931c",
  "#6570d6",
  "#3c8db3",
];
const indexes = new Map();

export function colour(id) {
  if (!indexes.has(id)) indexes.set(id, indexes.size);
  return COLOURS[indexes.get(id) % COLOURS.length];
}
