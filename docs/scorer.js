// Ranks the results of the site's search. The weights above `score` are Sphinx's defaults.
var Scorer = {
  objNameMatch: 11,
  objPartialMatch: 6,
  objPrio: {},
  objPrioDefault: 0,
  title: 15,
  partialTitle: 7,
  term: 5,
  partialTerm: 2,

  // Guides come first, then the reference, then pages for developers. A title with the query's words moves up.
  score([page, title, , , score, , kind]) {
    if (kind === "object") return score - 100;
    const query = new URLSearchParams(window.location.search).get("q");
    const titleWords = Scorer.stems(title);
    const wordsInTitle = Scorer.stems(query).filter((word) => titleWords.includes(word));
    return score + 10 * wordsInTitle.length - Scorer.penalty(page);
  },

  penalty(page) {
    if (/^docs\/(start|databases|recovery|operate)\//.test(page)) return 0;
    if (/^(docs\/reference\/|README|CHANGELOG)/.test(page)) return 4;
    return 18;
  },

  stems(text) {
    const stemmer = new Stemmer();
    const words = splitQuery(text.toLowerCase()).filter((word) => !stopwords.has(word));
    return words.map((word) => stemmer.stemWord(word));
  },
};
