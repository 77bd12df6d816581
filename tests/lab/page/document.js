/*
 * document.js - as much of a browser's document as the script of a page needs to draw in duktape,
 * for its tests and for scripts/page-svg. An element prints as its markup. No page holds this file.
 */
"use strict";

function escaped(text) {
    return String(text).replace(/&/g, "&amp;").replace(/</g, "&lt;").replace(/"/g, "&quot;");
}

function Element(space, name) {
    this.namespaceURI = space;
    this.name = name;
    this.attributes = "";
    this.children = [];
    this.textContent = "";
}
Element.prototype.setAttribute = function (name, value) {
    this.attributes += " " + name + '="' + escaped(value) + '"';
};
Element.prototype.appendChild = function (child) {
    this.children.push(child);
};
Element.prototype.addEventListener = function () {};
Element.prototype.toString = function () {
    return "<" + this.name + this.attributes + ">" + escaped(this.textContent) +
        this.children.join("") + "</" + this.name + ">";
};

var document = {
    createElement: function (name) { return new Element(null, name); },
    createElementNS: function (space, name) { return new Element(space, name); }
};
