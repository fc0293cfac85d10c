// Ranks the results of the site's search. Sphinx alone gives most pages that match the same score.
var Scorer = {
  // Sphinx requires these weights. They only break ties here.
  objNameMatch: 2,
  objPartialMatch: 1,
  objPrio: {},
  objPrioDefault: 0,
  title: 2,
  partialTitle: 1,
  term: 1,
  partialTerm: 0,

  // Score a page by its best heading, and link to that heading.
  score(result) {
    const [page, title, , , tiebreak, , kind] = result;
    const query = new URLSearchParams(window.location.search).get("q").trim();
    if (kind === "object") {
      const isClassName = /[a-z][A-Z]/.test(query) && title.endsWith(`.${query}`);
      return tiebreak + (isClassName ? 100 : -100);
    }
    const words = Scorer.stems(query);
    const pageNumber = Search._index.docnames.indexOf(page);
    const pageTitle = Search._index.titles[pageNumber];
    const heading = Scorer.bestHeading(pageNumber, words);
    result[1] = heading.anchor ? `${pageTitle} > ${heading.text}` : pageTitle;
    result[2] = heading.anchor ? `#${heading.anchor}` : "";
    return heading.score + Scorer.match(pageTitle, words) / 2 + tiebreak - Scorer.penalty(page);
  },

  // The page's own title is a heading without an anchor. It wins if it has all the words.
  bestHeading(pageNumber, words) {
    let best = { score: 0 };
    for (const [text, places] of Object.entries(Search._index.alltitles)) {
      for (const [, anchor] of places.filter(([number]) => number === pageNumber)) {
        const score = Scorer.match(text, words);
        if (!anchor && score > 30) return { score: score + 5 };
        if (score > best.score) best = { score, text, anchor };
      }
    }
    return best;
  },

  // Up to 30 points for having the query's words, and up to 5 for having few other words.
  match(heading, words) {
    const headingWords = Scorer.stems(heading);
    const shared = words.filter((word) => headingWords.includes(word)).length;
    return shared && (30 * shared) / words.length + (5 * shared) / headingWords.length;
  },

  // Guides come first, then the reference, then pages for developers.
  penalty(page) {
    if (/^docs\/(start|databases|recovery|operate)\//.test(page)) return 0;
    if (/^(docs\/reference\/|README|CHANGELOG)/.test(page)) return 8;
    return 20;
  },

  stems(text) {
    const stemmer = new Stemmer();
    const words = splitQuery(text.toLowerCase()).filter((word) => !stopwords.has(word));
    return words.map((word) => stemmer.stemWord(word));
  },
};
