package ui

// helpers are functions for expressions. They are appended to the expression.
const helpers = `;
function rows() { return [...document.querySelectorAll('#producers tr')].map(r => r.innerText); }
function head(name) { return document.querySelector('[data-sort=' + name + ']').parentElement.getAttribute('aria-sort'); }
function sorted(way) {
	const names = [...document.querySelectorAll('#producers th b')].map(b => b.innerText);
	return names.length > 1 && names.every((n, i) => !i || way * (n < names[i - 1] ? -1 : 1) > 0 || n === names[i - 1]);
}`

// contrast returns the texts with less contrast than WCAG's level AA requires.
const contrast = `
(() => {
	const parts = c => c.match(/[\d.]+/g).map(Number);
	const light = c => {
		const [r, g, b] = parts(c).slice(0, 3).map(v => (v /= 255) <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4);
		return 0.2126 * r + 0.7152 * g + 0.0722 * b;
	};
	const behind = e => {
		for (; e; e = e.parentElement) {
			const c = getComputedStyle(e).backgroundColor;
			if (parts(c)[3] !== 0) return c;
		}
		return 'rgb(255, 255, 255)';
	};
	const pale = new Set();
	const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
	while (texts.nextNode()) {
		const e = texts.currentNode.parentElement;
		if (!texts.currentNode.data.trim() || !e.checkVisibility()) continue;
		const [a, b] = [light(getComputedStyle(e).color), light(behind(e))].sort((x, y) => y - x);
		if ((a + 0.05) / (b + 0.05) < 4.5) pale.add(texts.currentNode.data.trim());
	}
	return [...pale];
})()`
