// Sphinx ranks a page by its best single word, and equal pages by name. This puts pages first whose title has the whole query.
var Scorer = {
  score: ([, title, anchor, , score]) => {
    const query = (new URLSearchParams(location.search).get("q") ?? "").trim().toLowerCase();
    const isPage = !anchor;
    return isPage && title.toLowerCase().includes(query) ? score + 10 : score;
  },
  // The weights of Sphinx, which a scorer has to repeat.
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: { 0: 15, 1: 5, 2: -5 },
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,
};
